// Package plan computes the replication topology of a fabric. Every location that stores the fabric (a member) writes one log, which
// all other members need. A full mesh does not scale, so in a large fabric members relay each other's logs. The plan says which
// members keep a connection (a link), and from which neighbour (its feeder) each member gets each log. A clock.Origin identifies both
// a member and its log.
//
// # Shapes
//
// Up to Shape.Mesh members, the plan is the complete graph and every member sends its log directly to all others. Above that,
// a location links to its nearest neighbours, to the nearest one in each direction, and to some far ones. The log of each member
// travels down a shortest-path tree over these links, with that member as the root.
// A path costs more if its relays already forward many logs, which spreads the load.
//
// # Guarantees
//
//   - The plan is a pure function of the members and the Shape: locations that
//     know the same members have the same plan, without a message.
//   - The links connect all members, and each tree reaches all of them.
//   - A root has at most Shape.Children children, unless removing it would
//     split the graph into more parts than that.
//
// # What is not guaranteed
//
//   - A plan knows nothing of links that are cut and of locations that are down.
//     Package replication gets logs elsewhere then; see Feeders.
//   - The cost of a relay counts logs, not traffic: a few busy writers can load their relays
//     more than others.
//
// # Units
//
// Delays are one-way, in microseconds, from the model of mesh.RoundTrip. Only integers are
// compared, so processors that round differently agree.
package plan
