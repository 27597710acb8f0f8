# A further replica set of three machines for the location of kubernetes-machines.yaml, whose namespace, Secret and settings
# it shares. Change the lines with CHANGE, then: kubectl apply -f FILE
# When all three pods are ready, change the line with AFTERWARDS and apply the file again.
# "Further replica sets" in docs/operate/install.md has all steps, and makes the file of another set from this one.
#
# One file for each pod. The first machine founds the group because it has no join. Afterwards it must list the others,
# so that it cannot found a second group if it loses its volume.
apiVersion: v1
kind: ConfigMap
metadata: {name: selvedge-b-machines}
data:
  selvedge-b-0.yaml: |
    machine:
      name: selvedge-b-0
      advertise: selvedge-b-0.selvedge-b-machines:8600
      # join: ["selvedge-b-1.selvedge-b-machines:8600", "selvedge-b-2.selvedge-b-machines:8600"] # AFTERWARDS: uncomment
  selvedge-b-1.yaml: |
    machine:
      name: selvedge-b-1
      advertise: selvedge-b-1.selvedge-b-machines:8600
      join: ["selvedge-b-0.selvedge-b-machines:8600", "selvedge-b-2.selvedge-b-machines:8600"]
  selvedge-b-2.yaml: |
    machine:
      name: selvedge-b-2
      advertise: selvedge-b-2.selvedge-b-machines:8600
      join: ["selvedge-b-0.selvedge-b-machines:8600", "selvedge-b-1.selvedge-b-machines:8600"]
---
# Gives each pod a DNS name. Machines must reach each other before they are ready.
apiVersion: v1
kind: Service
metadata: {name: selvedge-b-machines}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: selvedge-b}
  ports: [{name: machines, port: 8600, targetPort: machines}]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: selvedge-b}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: selvedge-b}
---
# For Prometheus, which needs one address for each replica set.
apiVersion: v1
kind: Service
metadata: {name: selvedge-b}
spec:
  selector: {app.kubernetes.io/name: selvedge-b}
  ports: [{name: http, port: 8400, targetPort: http}]
---
# Other locations connect to each set directly, also before it is ready.
apiVersion: v1
kind: Service
metadata: {name: selvedge-b-mesh}
spec:
  type: LoadBalancer
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: selvedge-b}
  ports: [{name: mesh, port: 8500, targetPort: mesh}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: selvedge-b}
spec:
  serviceName: selvedge-b-machines
  replicas: 3 # each needs its file in the ConfigMap selvedge-b-machines
  podManagementPolicy: Parallel # after a full stop, no pod is ready until a majority runs
  # A rolling update ignores the PodDisruptionBudget, and with Parallel it deletes a healthy pod while another is unready.
  # So a change restarts nothing: evict the pods, as "Upgrade three machines" in docs/operate/install.md shows.
  updateStrategy: {type: OnDelete, rollingUpdate: null}
  selector:
    matchLabels: {app.kubernetes.io/name: selvedge-b}
  template:
    metadata:
      # With the name of the first set, these pods would match its selectors.
      labels: {app.kubernetes.io/name: selvedge-b, app.kubernetes.io/part-of: selvedge}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false # its variables begin with SELVEDGE_, like the settings
      terminationGracePeriodSeconds: 25
      affinity:
        podAntiAffinity: # two machines on one node would fail together
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app.kubernetes.io/name: selvedge-b}
          preferredDuringSchedulingIgnoredDuringExecution: # sets on one node would share its processors
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {app.kubernetes.io/part-of: selvedge}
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
          env: # these override the shared settings
            - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: POD_NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
            - {name: SELVEDGE_MACHINE_SET, value: "b"}
            - {name: SELVEDGE_MACHINE_FIRST_SET, value: "selvedge-0.selvedge-machines:8600,selvedge-1.selvedge-machines:8600,selvedge-2.selvedge-machines:8600"}
            - {name: SELVEDGE_MESH_ADVERTISE, value: "selvedge-b.fra.example.org:8500"} # CHANGE: the address of the service selvedge-b-mesh, as other clusters reach it
            - {name: SELVEDGE_HTTP_HOSTS, value: "$(SELVEDGE_HTTP_HOSTS),selvedge-b.$(POD_NAMESPACE).svc"}
          envFrom: [{secretRef: {name: selvedge}}, {configMapRef: {name: selvedge}}]
          ports:
            - {name: http, containerPort: 8400}
            - {name: mesh, containerPort: 8500}
            - {name: machines, containerPort: 8600}
          startupProbe: # a new machine may copy data for a long time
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
          configMap: {name: selvedge-b-machines}
        - name: tmp
          emptyDir: {}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: 20Gi}}
