// Package mqtt speaks MQTT 3.1.1 and 5 with devices, and translates to the verbs of streams.
//
// # Topics
//
// A topic is the key of a message. Topics are in the stream `mqtt`, unless there is a stream with the name of their first level:
// then that stream has them, and the rest of the topic is the key. So messages that others publish into a stream have topics as
// well, and a stream of its own gives topics their own rights, retention and consumers.
//
// # Guarantees
//
//   - A message is on disk before the client gets PUBACK or PUBREC.
//   - A session that outlives its connection is a subscription of each stream that it reads: positions, redelivery and backlog
//     are those of streams, and survive a crash of the location.
//   - A delivery of QoS 2 continues under its packet id after a broken connection. After a restart the server releases every id that
//     the client may hold, so a message can arrive twice, and none is taken for a duplicate.
//   - A shared subscription is a subscription of type shared, which consumers over HTTP can join.
//   - A slow client reads later from the store. Nothing is queued for it in memory, and nothing dropped.
//   - Every publishing and every subscription checks the rights of the caller; a connection ends when they change.
//
// # Goroutines
//
// One reads a connection, one watches the credential, one publishes (from the first message on), and each stream that the client reads has one
// that delivers. All end before Serve returns. Streams that connected clients read have a tail each, with a goroutine:
// it finds the clients that want a message by a tree of their filters, so that a message costs nothing for the others.
package mqtt
