# One location of a mesh. Locations replicate between clusters, so each cluster gets this file with another name,
# other coordinates and another address for the mesh. Change the lines with CHANGE, then: kubectl apply -f FILE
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
apiVersion: v1
kind: ConfigMap
metadata: {name: selvedge}
data:
  selvedge.yaml: |
    location: {name: fra, latitude: 50.11, longitude: 8.68, city: Frankfurt, country: DE} # CHANGE
    data: /var/lib/selvedge/data
    http:
      listen: 0.0.0.0:8400
      fallback-url: http://selvedge.default.svc:8400 # CHANGE default to the namespace; add url for browsers and clients outside the cluster
      hosts: [selvedge, selvedge.default, selvedge.default.svc, selvedge.default.svc.cluster.local] # CHANGE default to the namespace
    mesh:
      listen: 0.0.0.0:8500
      advertise: fra.example.org:8500 # CHANGE: the address of the service selvedge-mesh, as other clusters reach it
      create: true # CHANGE: at all locations but the first, join: ["fra.example.org:8500"] instead
      create-until: "2000-01-01" # CHANGE to the day of the first start (UTC). After it, an empty volume is an error and not a new planet
---
# For clients in this cluster.
apiVersion: v1
kind: Service
metadata: {name: selvedge}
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
  serviceName: selvedge
  replicas: 1 # do not raise it: kubernetes-machines.yaml describes a location of three machines
  selector:
    matchLabels: {app.kubernetes.io/name: selvedge}
  template:
    metadata:
      labels: {app.kubernetes.io/name: selvedge}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false # its variables begin with SELVEDGE_, like the settings
      terminationGracePeriodSeconds: 15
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
          envFrom: [{secretRef: {name: selvedge}}]
          ports:
            - {name: http, containerPort: 8400}
            - {name: mesh, containerPort: 8500}
          startupProbe: # a new location may copy data for a long time
            httpGet: {path: /health/live, port: http}
            failureThreshold: 360
          livenessProbe:
            httpGet: {path: /health/live, port: http}
          readinessProbe:
            httpGet: {path: /health/ready, port: http}
            periodSeconds: 5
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
          configMap: {name: selvedge}
        - name: tmp
          emptyDir: {}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: 20Gi}}
