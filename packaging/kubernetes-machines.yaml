# One location on three machines, which keeps serving when one of them fails. Each cluster gets this file with another
# name, other coordinates and another address for the mesh. Change the lines with CHANGE, then: kubectl apply -f FILE
# When all three pods are ready, change the line with AFTERWARDS and apply the file again.
# kubernetes-set.yaml adds further replica sets, and only they need a change of the line with SETS.
apiVersion: v1
kind: Secret
metadata: {name: selvedge}
stringData:
  # API key of the user root: "_mm.root." and the output of openssl rand -hex 24. Only the location that creates the mesh
  # uses it.
  SELVEDGE_ROOT_KEY: "" # CHANGE
  # The same at all locations: openssl rand -hex 24. A location does not start without it.
  SELVEDGE_MESH_KEY: "" # CHANGE
---
# The settings that all machines share.
apiVersion: v1
kind: ConfigMap
metadata: {name: selvedge}
data:
  SELVEDGE_LOCATION_NAME: fra # CHANGE, with the next four lines
  SELVEDGE_LOCATION_LATITUDE: "50.11"
  SELVEDGE_LOCATION_LONGITUDE: "8.68"
  SELVEDGE_LOCATION_CITY: Frankfurt
  SELVEDGE_LOCATION_COUNTRY: DE
  SELVEDGE_DATA: /var/lib/selvedge/data
  SELVEDGE_HTTP_LISTEN: 0.0.0.0:8400
  SELVEDGE_HTTP_FALLBACK_URL: http://selvedge.default.svc:8400 # CHANGE default to the namespace; add SELVEDGE_HTTP_URL for clients outside the cluster
  SELVEDGE_HTTP_HOSTS: selvedge,selvedge.default,selvedge.default.svc,selvedge.default.svc.cluster.local,selvedge-a.default.svc # CHANGE default to the namespace
  SELVEDGE_MESH_LISTEN: 0.0.0.0:8500
  SELVEDGE_MESH_ADVERTISE: fra.example.org:8500 # CHANGE: the address of the service selvedge-mesh, as other clusters reach it
  SELVEDGE_MESH_CREATE: "true" # CHANGE: at all locations but the first, SELVEDGE_MESH_JOIN: fra.example.org:8500 instead
  # With SELVEDGE_MESH_JOIN and further sets, SELVEDGE_MACHINE_INITIAL_SETS is the number of all sets, so that each copies its share.
  SELVEDGE_MESH_CREATE_UNTIL: "2000-01-01" # CHANGE to the day of the first start (UTC). After it, empty volumes are an error and not a new planet
  SELVEDGE_MACHINE_LISTEN: 0.0.0.0:8600
---
# One file for each pod. The first machine founds the group because it has no join. Afterwards it must list the others,
# so that it cannot found a second group if it loses its volume.
apiVersion: v1
kind: ConfigMap
metadata: {name: selvedge-machines}
data:
  selvedge-0.yaml: |
    machine:
      name: selvedge-0
      advertise: selvedge-0.selvedge-machines:8600
      # join: ["selvedge-1.selvedge-machines:8600", "selvedge-2.selvedge-machines:8600"] # AFTERWARDS: uncomment
  selvedge-1.yaml: |
    machine:
      name: selvedge-1
      advertise: selvedge-1.selvedge-machines:8600
      join: ["selvedge-0.selvedge-machines:8600", "selvedge-2.selvedge-machines:8600"]
  selvedge-2.yaml: |
    machine:
      name: selvedge-2
      advertise: selvedge-2.selvedge-machines:8600
      join: ["selvedge-0.selvedge-machines:8600", "selvedge-1.selvedge-machines:8600"]
---
# Gives each pod a DNS name. Machines must reach each other before they are ready.
apiVersion: v1
kind: Service
metadata: {name: selvedge-machines}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: selvedge}
  ports: [{name: machines, port: 8600, targetPort: machines}]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: selvedge}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: selvedge}
---
# For clients in this cluster. Pods of an earlier version of this file lack the label part-of, so it is not the default selector.
apiVersion: v1
kind: Service
metadata: {name: selvedge}
spec:
  selector: {app.kubernetes.io/name: selvedge} # SETS: part-of instead of name, once all pods have that label
  ports: [{name: http, port: 8400, targetPort: http}]
---
# For Prometheus, which needs one address for each replica set.
apiVersion: v1
kind: Service
metadata: {name: selvedge-a}
spec:
  selector: {app.kubernetes.io/name: selvedge}
  ports: [{name: http, port: 8400, targetPort: http}]
---
# For the other locations. A location must be reachable before it is ready: it joins and catches up first.
apiVersion: v1
kind: Service
metadata: {name: selvedge-mesh}
spec:
  type: LoadBalancer
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: selvedge}
  ports: [{name: mesh, port: 8500, targetPort: mesh}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: selvedge}
spec:
  serviceName: selvedge-machines
  replicas: 3 # each needs its file in the ConfigMap selvedge-machines
  podManagementPolicy: Parallel # after a full stop, no pod is ready until a majority runs
  # A rolling update ignores the PodDisruptionBudget, and with Parallel it deletes a healthy pod while another is unready.
  # So a change restarts nothing: evict the pods, as "Upgrade three machines" in docs/operate/install.md shows.
  updateStrategy: {type: OnDelete, rollingUpdate: null}
  selector:
    matchLabels: {app.kubernetes.io/name: selvedge}
  template:
    metadata:
      labels: {app.kubernetes.io/name: selvedge, app.kubernetes.io/part-of: selvedge}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false # its variables begin with SELVEDGE_, like the settings
      terminationGracePeriodSeconds: 25
      affinity:
        podAntiAffinity: # two machines on one node would fail together
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app.kubernetes.io/name: selvedge}
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: selvedge
          image: selvedge:latest # CHANGE: the image in your registry
          imagePullPolicy: IfNotPresent
          args: [serve, --config, "/etc/selvedge/$(POD_NAME).yaml"]
          env: [{name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}]
          envFrom: [{secretRef: {name: selvedge}}, {configMapRef: {name: selvedge}}]
          ports:
            - {name: http, containerPort: 8400}
            - {name: mesh, containerPort: 8500}
            - {name: machines, containerPort: 8600}
          startupProbe: # a new location may copy data for a long time
            httpGet: {path: /health/live, port: http}
            failureThreshold: 360
          livenessProbe:
            httpGet: {path: /health/live, port: http}
          readinessProbe:
            httpGet: {path: /health/ready, port: http}
            periodSeconds: 5
          lifecycle: # keep serving until the Services have dropped the pod; SIGTERM then hands its work to the other machines
            preStop: {sleep: {seconds: 10}}
          resources:
            requests: {cpu: 500m, memory: 1Gi}
            limits: {memory: 4Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/selvedge}
            - {name: config, mountPath: /etc/selvedge, readOnly: true}
            - {name: tmp, mountPath: /tmp}
      volumes:
        - name: config
          configMap: {name: selvedge-machines}
        - name: tmp
          emptyDir: {}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: 20Gi}}
