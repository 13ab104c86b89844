# Three nodes in a StatefulSet, for use without Helm. An MQTT client needs a user and an ACL rule, and the admin API a key.
# No image is published: build one, push it to your registry and put its name in place of flotilla:latest.
#
#   deploy/kubernetes/secrets.sh flotilla 3 | kubectl apply -f -     # for a new cluster only
#   kubectl apply -f deploy/kubernetes/flotilla.yaml
#
# docs/kubernetes.md covers monitoring, scaling and certificate renewal. Run `flotilla node remove` before you
# lower the number of replicas: deleting a pod does not remove its node from the cluster.
apiVersion: v1
kind: Service
metadata: {name: flotilla-peers}
spec:
  clusterIP: None
  publishNotReadyAddresses: true   # nodes find each other before they are ready
  selector: {app: flotilla}
  ports: [{name: cluster, port: 7400}]
---
apiVersion: v1
kind: Service
metadata: {name: flotilla}
spec:
  selector: {app: flotilla}
  ports: [{name: mqtt, port: 1883}]
---
apiVersion: v1
kind: Service
metadata: {name: flotilla-admin}
spec:
  publishNotReadyAddresses: true   # the dashboard stays reachable without a quorum
  selector: {app: flotilla}
  ports: [{name: admin, port: 8080}]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: flotilla}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app: flotilla}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: flotilla}
spec:
  serviceName: flotilla-peers
  replicas: 3
  podManagementPolicy: Parallel
  minReadySeconds: 15   # most versions of Kubernetes ignore this with Parallel: see the readiness probe
  selector: {matchLabels: {app: flotilla}}
  persistentVolumeClaimRetentionPolicy: {whenDeleted: Retain, whenScaled: Retain}
  template:
    metadata: {labels: {app: flotilla}}
    spec:
      terminationGracePeriodSeconds: 90   # longer than drain.timeout
      enableServiceLinks: false           # the node reads FLOTILLA_* variables as configuration
      topologySpreadConstraints:
        # One pod per host wherever three hosts are schedulable. Unlike a required anti-affinity, this rule also
        # admits a test cluster with a single host.
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: DoNotSchedule
          nodeTaintsPolicy: Honor
          labelSelector: {matchLabels: {app: flotilla}}
        - {maxSkew: 1, topologyKey: topology.kubernetes.io/zone, whenUnsatisfiable: ScheduleAnyway, labelSelector: {matchLabels: {app: flotilla}}}
      securityContext: {runAsNonRoot: true, runAsUser: 65532, fsGroup: 65532, seccompProfile: {type: RuntimeDefault}}
      containers:
        - name: flotilla
          image: flotilla:latest
          args:
            - start
            - --bootstrap-expect=3
            # Keep these three names when you scale, so that added pods can only join.
            - --join=flotilla-0.flotilla-peers:7400,flotilla-1.flotilla-peers:7400,flotilla-2.flotilla-peers:7400
            - --join-token-file=/etc/flotilla/join/token
            - --cluster-addr=0.0.0.0:7400
            - --advertise-addr=$(POD_NAME).flotilla-peers:7400
            - --mqtt-addr=0.0.0.0:1883
            - "--set=auth.chain=[{type: builtin}]"
            - --admin-addr=0.0.0.0:8080
            - --set=admin.bootstrap_key_file=/etc/flotilla/admin/hash
            - --set=cluster.tls.ca=/etc/flotilla/tls/ca.pem
            - --set=cluster.tls.cert=/etc/flotilla/tls/node.pem
            - --set=cluster.tls.key=/etc/flotilla/tls/node.key
          # Do not set --node-id: a pod that lost its volume needs a new ID. The certificate determines the ID.
          env:
            - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: FLOTILLA_BOOTSTRAP_GUARD, value: "flotilla-peers:7400"}   # no bootstrap beside a pod with data
            - {name: FLOTILLA_BOOTSTRAP_ACL_DEFAULT, value: deny}   # it has no effect on a cluster that exists
            # Kubernetes 1.35 and later copy this label from the host. Without it the node has no zone. The space
            # matters then: the node rejects an empty variable, but ignores spaces.
            - {name: POD_ZONE, valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}}
            - {name: FLOTILLA_ZONE, value: "$(POD_ZONE) "}
          resources: {requests: {cpu: 250m, memory: 512Mi}}
          ports: [{name: mqtt, containerPort: 1883}, {name: cluster, containerPort: 7400}, {name: admin, containerPort: 8080}]
          # There is no liveness probe: a restart does not help a node that has no quorum or is loading a snapshot.
          # The node drains on SIGTERM, so it needs no preStop hook.
          readinessProbe:
            exec: {command: [flotilla, check, ready, -q]}
            initialDelaySeconds: 15   # a restarted node catches up before a rolling update stops the next one
            periodSeconds: 5
            timeoutSeconds: 5
          securityContext: {readOnlyRootFilesystem: true, allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          volumeMounts:
            - {name: data, mountPath: /var/lib/flotilla}
            - {name: join, mountPath: /etc/flotilla/join, readOnly: true}
            - {name: tls, mountPath: /etc/flotilla/tls/ca.pem, subPath: ca.pem, readOnly: true}
            - {name: tls, mountPath: /etc/flotilla/tls/node.pem, subPathExpr: $(POD_NAME).pem, readOnly: true}
            - {name: tls, mountPath: /etc/flotilla/tls/node.key, subPathExpr: $(POD_NAME).key, readOnly: true}
            - {name: admin, mountPath: /etc/flotilla/admin, readOnly: true}
      volumes:
        - {name: join, secret: {secretName: flotilla-join}}
        - {name: tls, secret: {secretName: flotilla-cluster-tls}}
        - {name: admin, secret: {secretName: flotilla-admin}}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 20Gi}}}
