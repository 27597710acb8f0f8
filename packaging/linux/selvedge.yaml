# Configuration of this location. Upgrades keep your changes.
# http://127.0.0.1:8400/docs/reference/configuration lists all keys. Secrets are in selvedge.env.

# Name of the location, unique in its mesh. The coordinates are shown on the map of the console.
location: {name: local, latitude: 0, longitude: 0}
data: /var/lib/selvedge/data

# Address for clients and the web console. Before you open it to other machines, set http.tls.
http: {listen: "127.0.0.1:8400"}

# Address for other locations. The first location of a mesh has `create: true`, all others have
# `join: ["HOST:8500"]` instead.
mesh:
  listen: 127.0.0.1:8500
  create: true

# For a location of several machines: http://127.0.0.1:8400/docs/operate/machines
# All of them have the same location and the same secrets. Each has its own name and address, and lists the others.
# Leave `join` out only for the first start of the first machine, and add it as soon as the others have joined.
# Without it, that machine could found a second group after it has lost its disk.
# machine:
#   name: a
#   listen: 10.0.0.1:8600
#   join: ["10.0.0.2:8600", "10.0.0.3:8600"]
