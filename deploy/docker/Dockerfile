# One image for all roles; the role is the first argument: `docker run synod acceptor --help`.
#
#   docker build --file deploy/docker/Dockerfile --tag synod:0.4.0-dev .
#
# The tag below is exact, but tags can be moved. To publish an image, also pin the digest:
#   --build-arg NODE_IMAGE=node:26.15.1-bookworm-slim@sha256:…
ARG NODE_IMAGE=node:26.15.1-bookworm-slim

# Installs the production dependencies. Nothing is compiled, because lmdb and bcrypt ship prebuilt binaries.
FROM ${NODE_IMAGE} AS packages
WORKDIR /synod
COPY package.json package-lock.json ./
RUN npm ci --omit=dev --ignore-scripts --no-audit --no-fund --loglevel=error

# Builds Synod, with the development dependencies, as CI does.
FROM ${NODE_IMAGE} AS build
WORKDIR /synod
COPY package.json package-lock.json ./
RUN npm ci --ignore-scripts --no-audit --no-fund --loglevel=error
COPY tsconfig.json buf.yaml ./
COPY scripts scripts
COPY proto proto
COPY shared shared
COPY services services
RUN npm run build
# Drop source maps, type declarations and the local cluster. In the image, `synod start` reports that it is unavailable.
RUN find dist -name '*.map' -delete && find dist -name '*.d.ts' -delete && rm -r dist/services/local

# Assembles the root file system: Node without npm, yarn and headers, plus Synod's runtime files. The programs belong to root, and
# all setuid and setgid bits are removed.
FROM ${NODE_IMAGE} AS root
RUN rm -rf /usr/local/lib/node_modules /usr/local/include /usr/local/bin/npm /usr/local/bin/npx /usr/local/bin/corepack \
      /usr/local/bin/yarn /usr/local/bin/yarnpkg /opt/yarn-* /tmp/* \
  && find / -xdev -type f -perm /6000 -exec chmod a-s {} + \
  && install -d -o 10001 -g 10001 -m 0700 /data
WORKDIR /synod
COPY package.json LICENSE ./
COPY bin/synod.mjs bin/synodctl.mjs bin/load.mjs bin/
COPY --from=packages /synod/node_modules node_modules
COPY --from=build /synod/dist dist
# Make everything readable: COPY keeps the checkout's file modes, which a strict umask limits to the owner.
RUN chmod -R a+rX .
RUN ln -s /synod/bin/synod.mjs /usr/local/bin/synod && ln -s /synod/bin/synodctl.mjs /usr/local/bin/synodctl \
  && chmod 0755 bin/synod.mjs bin/synodctl.mjs

# Flatten the image into one layer, so that the files deleted above do not remain in a lower layer.
FROM scratch
COPY --from=root / /
ARG VERSION=0.4.0-dev
ARG REVISION=unknown
LABEL org.opencontainers.image.title="Synod" \
      org.opencontainers.image.description="Paxos as services: acceptor, proposer, learner, console and synodctl" \
      org.opencontainers.image.licenses="Apache-2.0" \
      org.opencontainers.image.version="${VERSION}" \
      org.opencontainers.image.revision="${REVISION}"
ENV PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin \
    NODE_ENV=production \
    NODE_OPTIONS=--disable-proto=delete \
    UV_THREADPOOL_SIZE=8
WORKDIR /synod
USER 10001:10001
EXPOSE 7101 7201 7301 7701 8101 8201 8301
STOPSIGNAL SIGTERM
ENTRYPOINT ["node", "/synod/bin/synod.mjs"]
CMD ["--help"]
