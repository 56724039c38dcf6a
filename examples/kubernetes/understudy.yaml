# Three coordinators and three brokers, one of each on a node if there are three nodes.
#
#   kubectl apply -f examples/kubernetes/understudy.yaml
#
# Clients in the same namespace connect to kafka:9092. Replace the image by the name under which your
# cluster finds it. Needs Kubernetes 1.31 or newer, for pods whose numbers begin with 1.
apiVersion: v1
kind: Service
metadata:
  name: coordinator
spec:
  clusterIP: None
  publishNotReadyAddresses: true # the coordinators have to find each other before they are ready
  selector: {app: coordinator}
  ports:
    - {name: client, port: 2181}
    - {name: quorum, port: 2888}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: coordinator
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: coordinator}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: coordinator
spec:
  serviceName: coordinator
  replicas: 3
  ordinals: {start: 1}
  podManagementPolicy: Parallel # one alone does not become ready
  selector:
    matchLabels: {app: coordinator}
  template:
    metadata:
      labels: {app: coordinator}
    spec:
      terminationGracePeriodSeconds: 60
      securityContext: {runAsNonRoot: true, runAsUser: 1000, runAsGroup: 1000, fsGroup: 1000, seccompProfile: {type: RuntimeDefault}}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app: coordinator}
      containers:
        - name: coordinator
          image: understudy:dev
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          env:
            - name: ZOO_MY_ID
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}
            - name: ZOO_SERVERS
              value: >-
                server.1=coordinator-1.coordinator:2888:3888;2181
                server.2=coordinator-2.coordinator:2888:3888;2181
                server.3=coordinator-3.coordinator:2888:3888;2181
            - {name: ZOO_TICK_TIME, value: "500"}
            - {name: ZOO_INIT_LIMIT, value: "60"}
            - {name: ZOO_SYNC_LIMIT, value: "10"}
            - {name: ZOO_DATA_LOG_DIR, value: /data}
            - {name: ZOO_CFG_EXTRA, value: "quorumListenOnAllIPs=true maxSessionTimeout=60000 understudy.http.address=:9404 understudy.first.start.awaits.all=true"}
          ports:
            - {name: client, containerPort: 2181}
            - {name: quorum, containerPort: 2888}
            - {name: http, containerPort: 9404}
          readinessProbe:
            httpGet: {path: /health/ready, port: http}
            periodSeconds: 5
          livenessProbe:
            httpGet: {path: /health/live, port: http}
            periodSeconds: 2
            timeoutSeconds: 2
            terminationGracePeriodSeconds: 1 # a frozen process does not react to SIGTERM
          startupProbe: # without a limit in practice: a recovery that is ended begins again
            httpGet: {path: /health/live, port: http}
            periodSeconds: 5
            failureThreshold: 1000000
          resources:
            requests: {cpu: 100m, memory: 256Mi}
          volumeMounts:
            - {name: data, mountPath: /data}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: 5Gi}}
---
apiVersion: v1
kind: Service
metadata:
  name: kafka
spec:
  selector: {app: broker}
  ports:
    - {name: kafka, port: 9092}
---
apiVersion: v1
kind: Service
metadata:
  name: broker
spec:
  clusterIP: None
  publishNotReadyAddresses: true # a broker that is not ready still serves its partitions
  selector: {app: broker}
  ports:
    - {name: kafka, port: 9092}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: broker
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: broker}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: broker
spec:
  serviceName: broker
  replicas: 3
  ordinals: {start: 1}
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app: broker}
  template:
    metadata:
      labels: {app: broker}
    spec:
      terminationGracePeriodSeconds: 60 # it transfers its leaderships first
      securityContext: {runAsNonRoot: true, runAsUser: 1000, runAsGroup: 1000, fsGroup: 1000, seccompProfile: {type: RuntimeDefault}}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app: broker}
      containers:
        - name: broker
          image: understudy:dev
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: KAFKA_BROKER_ID
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}
            - {name: KAFKA_ADVERTISED_LISTENERS, value: "PLAINTEXT://$(POD_NAME).broker:9092"}
            - name: KAFKA_ZOOKEEPER_CONNECT
              value: coordinator-1.coordinator:2181,coordinator-2.coordinator:2181,coordinator-3.coordinator:2181
            - {name: KAFKA_LOG_DIRS, value: /var/lib/kafka/data/logs} # next to the volume's lost+found
            - {name: KAFKA_DEFAULT_REPLICATION_FACTOR, value: "3"}
            - {name: KAFKA_MIN_INSYNC_REPLICAS, value: "2"}
            - {name: KAFKA_UNDERSTUDY_HTTP_ADDRESS, value: ":9404"}
          ports:
            - {name: kafka, containerPort: 9092}
            - {name: http, containerPort: 9404}
          readinessProbe: # for the Service
            httpGet: {path: /health/serving, port: http}
            periodSeconds: 5
          livenessProbe:
            httpGet: {path: /health/live, port: http}
            periodSeconds: 2
            timeoutSeconds: 2
            terminationGracePeriodSeconds: 1 # a frozen process does not react to SIGTERM
          startupProbe: # without a limit in practice: a recovery that is ended begins again
            httpGet: {path: /health/ready, port: http} # the next restart waits until this broker has caught up
            periodSeconds: 5
            failureThreshold: 1000000
          resources:
            requests: {cpu: 250m, memory: 512Mi}
          volumeMounts:
            - {name: data, mountPath: /var/lib/kafka/data}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: 50Gi}}
