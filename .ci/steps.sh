# Sourced by run and nightly: functions that run steps, and count passed and failed steps and tests.

set -uo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.." || exit 1
export CI=true
exec </dev/null

passed=0
failed=0
broken=()
outputs=()
temp="$(mktemp -d)"
aside_pid=
trap '[ -z "$aside_pid" ] || kill "$aside_pid" 2>/dev/null; rm -rf "$temp"' EXIT

# step NAME SECONDS COMMAND…  Runs one check with a time limit. A failure is counted, and does not stop the run.
step() {
  local name="$1" limit="$2" began=$SECONDS
  shift 2
  echo "── $name"
  local output="$temp/step-$((passed + failed))"
  # Avoid `| tee`: a pipeline would wait for any background process that the step leaves behind.
  if timeout --kill-after=10 "$limit" "$@" > >(tee "$output") 2>&1; then
    passed=$((passed + 1))
    echo "   ok after $((SECONDS - began)) s"
  else
    failed=$((failed + 1))
    broken+=("$name")
    outputs+=("$output")
    echo "   FAILED after $((SECONDS - began)) s (limit $limit s)"
  fi
}

# jest_step NAME SECONDS COMMAND…  Runs a command that passes its arguments to jest, and counts each test separately.
jest_step() {
  local name="$1" limit="$2" began=$SECONDS report="$temp/jest.json"
  shift 2
  echo "── $name"
  rm -f "$report"
  timeout --kill-after=10 "$limit" "$@" --json --outputFile="$report" >"$temp/stdout"
  count_tests "$name" "$limit" "$began" "$report" $?
}

# begin_aside COMMAND…  Runs steps in the background at low priority. Call end_aside before using it again.
begin_aside() {
  (
    renice -n 15 -p "$BASHPID" >/dev/null
    temp="$temp/aside" passed=0 failed=0 broken=() outputs=()
    mkdir "$temp"
    "$@"
    {
      echo "passed=\$((passed + $passed)) failed=\$((failed + $failed))"
      echo "broken+=(${broken[*]@Q}) outputs+=(${outputs[*]@Q})"
    } >"$temp/counts"
  ) >"$temp/aside.log" 2>&1 &
  aside_pid=$!
}

# Waits for the background steps, prints their output, and adds their counts.
end_aside() {
  wait "$aside_pid"
  aside_pid=
  cat "$temp/aside.log"
  . "$temp/aside/counts" || { failed=$((failed + 1)) && broken+=('the steps in the background'); }
}

count_tests() {
  local name="$1" limit="$2" began="$3" report="$4" code="$5" counts
  # Each of these counts as one failure: a suite that could not be loaded, a run without a report, and a run that exited
  # with an error although every test passed. The first line has the counts, and the rest name the failed tests.
  local lines=()
  mapfile -t lines < <(node -e '
    const r = JSON.parse(require("node:fs").readFileSync(process.argv[1], "utf8"));
    const failed = r.numFailedTests + r.numRuntimeErrorTestSuites;
    console.log(r.numPassedTests, failed === 0 && (process.argv[2] !== "0" || r.numPassedTests === 0) ? 1 : failed);
    for (const { name, status, assertionResults } of r.testResults) {
      const names = assertionResults.filter((t) => t.status === "failed").map((t) => t.fullName);
      if (status === "failed") console.log([require("node:path").basename(name), ...names].join(" › "));
    }
  ' "$report" "$code" 2>/dev/null)
  counts="${lines[0]:-0 1}"
  passed=$((passed + ${counts% *}))
  failed=$((failed + ${counts#* }))
  [ "${counts#* }" = 0 ] || broken+=("$name" "${lines[@]:1}")
  echo "   ${counts% *} tests passed, ${counts#* } failed, after $((SECONDS - began)) s (limit $limit s)"
}

# Prints the failures and the totals. Returns 0 only if nothing failed.
finish() {
  local name output
  # Repeat the output of failed steps, because the middle of a long log is often cut out.
  for output in ${outputs[@]+"${outputs[@]}"}; do
    echo "── the last lines of a step that failed"
    tail -n 40 "$output" | cut -c 1-400
  done
  for name in ${broken[@]+"${broken[@]}"}; do echo "failed: $name"; done
  echo "$passed passed, $failed failed"
  [ "$failed" = 0 ]
}

# Installs the system packages that the tests use and that this machine lacks.
system_packages() {
  local missing=()
  if grep -rqsw strace test && ! command -v strace >/dev/null; then missing+=(strace); fi
  if grep -rqsw iptables test && ! command -v iptables >/dev/null; then missing+=(iptables); fi
  if grep -rqsw unshare test && ! command -v unshare >/dev/null; then missing+=(util-linux); fi
  if grep -rqs 'ip link' test && ! command -v ip >/dev/null; then missing+=(iproute2); fi
  if grep -rqsw shellcheck test && ! command -v shellcheck >/dev/null; then missing+=(shellcheck); fi
  # Dashboards, rules and alerts are tested on a real Prometheus (test/monitoring).
  if [ -d test/monitoring ]; then
    command -v prometheus >/dev/null && command -v promtool >/dev/null || missing+=(prometheus)
  fi
  # The example in Go and etcd's client for Rust generate their code with protoc.
  if grep -rqsw protoc test && ! command -v protoc >/dev/null; then missing+=(protobuf-compiler); fi
  # etcd's .proto files import descriptor.proto, which Debian packages separately from protoc.
  [ -f /usr/include/google/protobuf/descriptor.proto ] || missing+=(libprotobuf-dev)
  # Third-party clients call our gRPC server (test/interop).
  if [ -d test/interop ]; then
    command -v openssl >/dev/null || missing+=(openssl)
    command -v h2load >/dev/null || missing+=(nghttp2-client)
  fi
  # The console is tested in a real browser (test/console), which cannot lay out text without fonts, Latin and Chinese.
  if [ -d test/console ]; then
    [ -n "${SYNOD_CHROMIUM:-}" ] || command -v chromium chromium-browser google-chrome >/dev/null || missing+=(chromium)
    [ -d /usr/share/fonts/truetype/dejavu ] || missing+=(fonts-dejavu-core)
    [ -d /usr/share/fonts/truetype/wqy ] || missing+=(fonts-wqy-microhei)
  fi
  [ ${#missing[@]} = 0 ] || apt_install "${missing[@]}"
}

apt_install() {
  local root=()
  [ "$(id -u)" = 0 ] || root=(sudo -n)
  "${root[@]}" apt-get update -qq && DEBIAN_FRONTEND=noninteractive "${root[@]}" apt-get install -y -qq --no-install-recommends "$@"
}

# Installs the locked packages. npm records what it installed, so `npm test` will not install them again.
install_packages() {
  npm ci --include=dev --ignore-scripts --no-audit --no-fund --loglevel=error
}

# Installs and builds what all steps need. Exits if that fails.
install_all() {
  step 'system packages' 900 bash -c system_packages
  step 'npm ci' 900 bash -c install_packages
  step 'build' 600 node scripts/package.mjs
  [ "$failed" = 0 ] || { finish; exit 1; }
}

# conda_install NAME PACKAGE…  Installs packages from conda-forge. Their programs end up in $temp/NAME/bin.
conda_install() {
  command -v micromamba >/dev/null || {
    echo "micromamba is not on the PATH. Install it: it fetches ${*:2}."
    return 1
  }
  local verb=create
  [ ! -d "$temp/$1" ] || verb=install
  micromamba "$verb" -y -q -p "$temp/$1" -c conda-forge "${@:2}"
}

fetch_control_plane() {
  conda_install kubernetes kubernetes-server=1.34.3 kubernetes-client=1.34.3 etcd=3.4.16
}

fetch_renderers() {
  command -v helm && command -v kubectl || conda_install renderers kubernetes-helm=4.2.0 kubernetes-client=1.34.3
}

# with_renderers NAME SECONDS COMMAND…  A jest_step whose tests render the chart or the kustomizations.
with_renderers() {
  step 'helm and kubectl' 900 bash -c fetch_renderers
  PATH="$temp/renderers/bin:$PATH" jest_step "$@"
}

# Installs SeaweedFS, the S3 server for the tests of backups.
fetch_seaweedfs() {
  conda_install seaweedfs seaweedfs=4.18
}

# Installs what test/kubernetes needs besides the control plane.
fetch_node_programs() {
  apt_install containerd runc containernetworking-plugins iptables conntrack iproute2 buildah debootstrap prometheus || return 1
  conda_install kubernetes kubernetes-node=1.34.3 coredns=1.8.4 kubernetes-helm=4.2.0 || return 1
  [ -d "$temp/seaweedfs" ] || fetch_seaweedfs
}

fetch_patroni() {
  apt_install postgresql patroni python3-etcd
}

# The seeds are fixed so that runs are reproducible. The environment can override them.
CHAOS_SEED="${CHAOS_SEED:-8}"
SIM_FROM="${SIM_FROM:-1}"

export temp
export -f system_packages apt_install install_packages conda_install fetch_control_plane fetch_renderers fetch_seaweedfs fetch_node_programs fetch_patroni
