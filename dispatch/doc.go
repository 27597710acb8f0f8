// Package dispatch takes a request to the place where it can run, for every protocol. A gateway decodes a command, passes it to Run, and
// encodes the result. Package api runs it here, or says where it belongs:
//
//   - A location can have several machines. Their leader, the owner, runs each fabric or delegates it to a follower. A request goes to
//     that machine, and waits while the fabric moves or no owner is elected.
//   - A region or shard is a child fabric that only some locations store, its members. A request goes to a member, if the region's
//     policy allows that. A command about rows of several regions is split.
//   - A location that is still copying a fabric sends its requests to a holder, which has all of it.
//
// Dispatcher.Route is the one loop that does so. A request that is no command is opaque: its gateway carries it, and uses that loop too.
// So does Session.Attach, which takes a whole connection to the machine of its fabric.
// Produce publishes the messages of such a connection.
//
// # Guarantees
//
//   - The place that runs a request authenticates the caller, and checks rights, limits and the region's policy.
//   - A request is sent a second time only if it has certainly not run, or changes nothing. Otherwise its error is in doubt.
//   - No result leaves a machine after another may have taken over from it.
//   - A command that runs here whole starts no goroutine, and is encoded only to record it under an idempotency key.
//
// The parts of a command share no transaction and no snapshot.
package dispatch
