# Keeps an encrypted backup in S3. It needs two Secrets. Keep a copy of the key outside the cluster: nothing can be restored without it.
#
#   kubectl -n synod create secret generic synod-backup --from-literal=SYNOD_TO=s3://BUCKET/PREFIX --from-literal=AWS_REGION=… \
#     --from-literal=AWS_ACCESS_KEY_ID=… --from-literal=AWS_SECRET_ACCESS_KEY=…
#   (umask 077; openssl rand -hex 32 >backup.key)
#   kubectl -n synod create secret generic synod-backup-key --from-file=backup.key
#
# The first may have any other setting, such as SYNOD_KEEP or AWS_ENDPOINT_URL.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - backup.yaml
