# docs/operate/helm.md explains these values with examples.

# The image from Outrigger's Dockerfile, in your registry. Required.
image: ""
imagePullPolicy: IfNotPresent
imagePullSecrets: []

# Your program, in your own image. Without it, the nodes run the key-value store.
program:
  image: ""
  command: []        # [python3, /app/shop.py]
  env: []
  envFrom: []

# Set these with `--set`, for one upgrade. The first lets a new version give other answers, or write other rows, in its dry run.
acceptDifferences: false
# A version that may run although it was refused or rolled back. Write it as a string.
force: ""

# 1, or 3 to 9. Up to five nodes vote.
replicas: 3
# No two nodes share a machine. Turn it off only to try things out.
separateMachines: true

# The volume of each node: for a program with tables, at least eight times their size. Kubernetes does not let an upgrade change these.
storage:
  size: 10Gi
  class: ""

# Keys of `outrigger node --config`, such as {etcd: true, quota_mib: 4096}.
settings:
  client_auth: all

# Argo CD and `helm template` need both of these.
# Your own Secret with `cluster.key`, from `outrigger new-key`. By default, the chart makes RELEASE-key.
keySecret: ""
# Your own Secret with `tls.crt`, `tls.key` and `ca.crt`. By default, the chart makes RELEASE-tls.
tlsSecret: ""

archive:
  # s3://BUCKET/PREFIX: the nodes keep an encrypted archive there. It needs `secret`, but not `enabled`.
  bucket: ""
  # Your Secret with `archive.key`, from `outrigger new-key --archive`, and `credentials`, in the format of AWS.
  secret: ""
  # For the bucket, and for the volume.
  keepFor: 7d
  # One more pod keeps an archive on a volume. The values below are only for that archive.
  enabled: false
  # The directory on its volume. Each cluster needs its own, also one that was restored.
  name: main
  every: 1h
  # Your own claim. By default, the chart makes RELEASE-archive, which survives `helm uninstall`.
  claim: ""
  size: 50Gi
  class: ""

# For `helm install`: begin with the data of an archive, from a bucket or from the same claim.
restore:
  from: ""           # s3://BUCKET/PREFIX, or its archive.name
  until: ""          # an entry or a time; by default, its end
  replaces: ""       # with a bucket: the id of the old cluster, which stops for good. A test has none, and another archive.bucket

# For the Prometheus Operator: a PodMonitor, and the alert rules.
prometheus:
  enabled: false
  # A Secret with `token`, from `outrigger token monitor`. It sees metrics and health, and no data.
  tokenSecret: ""
  # All releases have the same rules. Load them only once.
  rules: true
  labels: {}

clusterDomain: cluster.local

# These apply to the pods of the nodes, of the archive and of the jobs.
resources:
  requests: {cpu: 100m, memory: 256Mi}
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
  # Otherwise each start makes the key readable for the group.
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
securityContext:
  readOnlyRootFilesystem: true
  allowPrivilegeEscalation: false
  capabilities: {drop: [ALL]}
serviceAccountName: ""
priorityClassName: ""
nodeSelector: {}
tolerations: []
podLabels: {}
podAnnotations: {}
volumes: []
volumeMounts: []
