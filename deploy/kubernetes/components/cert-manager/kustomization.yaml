# The certificates are made and renewed by cert-manager (https://cert-manager.io), which must run in the cluster, and not by synod-init.
#
# Their hosts are those of an unchanged base, in the namespace `synod`. certificates.yaml of overlays/production puts in the names of its
# copy (namespace, namePrefix, nameSuffix); an overlay without that file has to change them here.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - issuer.yaml
  - members.yaml
  - callers.yaml
configurations:
  - references.yaml
configMapGenerator:
  - name: synod-init-flags
    behavior: merge
    literals:
      - INIT_CERTIFICATES=own
