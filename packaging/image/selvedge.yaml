# Configuration of the location in the container image. Variables override every key; the secrets
# SELVEDGE_ROOT_KEY and SELVEDGE_MESH_KEY are compulsory.
location: {name: local}
data: /var/lib/selvedge/data
http:
  listen: 0.0.0.0:8400
  fallback-url: http://localhost:8400 # for a port that is published on this machine; otherwise set SELVEDGE_HTTP_URL
mesh:
  listen: 0.0.0.0:8500
  create: true
