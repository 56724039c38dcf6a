# Values of the chart, with their defaults.

image:
  repository: understudy # with your registry in front
  tag: "" # the version of the chart, if empty
  pullPolicy: IfNotPresent
  pullSecrets: [] # names of Secrets

# For all resources of the release, and for their pods.
commonLabels: {}
commonAnnotations: {}

brokers:
  replicas: 3 # an upgrade fails if it would drop a broker that has replicas
  # Keys of server.properties, such as log.retention.hours: 24. $(POD_NAME) and the variables of
  # container.env and container.envFrom are replaced. On the command line, the dots of a key need
  # backslashes: --set 'brokers.config.log\.retention\.hours=24'.
  config: {}
  storage:
    size: 50Gi
    className: "" # the cluster's default, if empty; "-": none
  resources:
    requests: {cpu: 250m, memory: 512Mi}
    limits: {memory: 2Gi}
  podLabels: {}
  podAnnotations: {}
  # More fields of the pod's specification, such as nodeSelector, tolerations, affinity and volumes.
  pod: {}
  # More fields of the server's container, such as env, envFrom, volumeMounts and livenessProbe.
  container: {}

coordinators:
  replicas: 3 # 1, 3 or 5; an upgrade can change it
  # Keys of zoo.cfg, such as snapCount: 50000.
  config: {}
  storage:
    size: 5Gi
    className: ""
  resources:
    requests: {cpu: 100m, memory: 256Mi}
    limits: {memory: 1Gi}
  podLabels: {}
  podAnnotations: {}
  pod: {}
  container: {}
  # Whether only the pods of this release may connect (a NetworkPolicy). Set it to false to use the
  # coordinators as your ZooKeeper.
  private: true
  # Names of Secrets, whose files are in /mnt/shared/config. One of them can be a zoo.cfg with the keys
  # for TLS and logins, which can name the others.
  secrets: []
  # Whether brokers and coordinators reach the coordinators only with TLS. Decide it at the installation.
  # The certificate must be valid for RELEASE-coordinator-N.RELEASE-coordinator.
  tls: false

# How clients within the Kubernetes cluster reach the brokers.
service:
  port: 9092
  annotations: {}

# How clients outside reach them: by the Service RELEASE-external at first, and then by a Service for
# each broker. The brokers get the listener EXTERNAL.
external:
  type: "" # LoadBalancer or NodePort; empty: no access from outside
  # The host that a broker advertises, such as kafka-{id}.example.com. If empty, the address of its load
  # balancer or of its node.
  host: ""
  port: 9094 # of the load balancers
  nodePort: 0 # of RELEASE-external; broker N has this number plus N. 0: Kubernetes chooses
  protocol: "" # security.protocol, if empty
  annotations: {} # of these Services; {id} is the broker's number, or "bootstrap"
  sourceRanges: [] # the networks that load balancers let in

# Spreads brokers and coordinators evenly over the zones, and sets broker.rack to the zone. All nodes for
# them need the label.
zones:
  enabled: false
  label: topology.kubernetes.io/zone

# The Services RELEASE-broker-metrics and RELEASE-coordinator-metrics always exist.
metrics:
  annotations: {}
  serviceMonitor: # for the Prometheus Operator
    enabled: false
    labels: {}
    interval: 30s

# Encryption and logins. The files of these Secrets are in /mnt/shared/config. One of them is a
# server.properties with the keys for TLS and SASL, which can name the others:
#
#   ssl.keystore.location=/mnt/shared/config/keystore.p12
#
# The certificate must be valid for *.RELEASE-broker.NAMESPACE.svc and RELEASE.NAMESPACE.svc, and for the
# addresses that clients outside use.
security:
  protocol: PLAINTEXT # or SSL, SASL_SSL, SASL_PLAINTEXT
  secrets: [] # names
