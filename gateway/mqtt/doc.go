// Package mqtt speaks MQTT 3.1.1 and 5 with devices. It publishes with the verbs of streams, and keeps sessions in package mqttstore.
//
// # Topics
//
// A topic is the key of a message. Topics are in the stream `mqtt`, unless there is a stream with the name of their first level:
// then that stream has them, and the rest of the topic is the key. So messages that others publish into a stream have topics as
// well, and a stream of its own gives topics their own rights, retention and consumers. A filter reads every stream that can have its
// topics, so a subscription goes on when such a stream is created or dropped.
//
// # Guarantees
//
//   - A message is on disk before the client gets PUBACK or PUBREC. A persistent session stores the id of a QoS 2 message in the same
//     transaction, and its release before PUBCOMP.
//   - A persistent session stores the packet id of a delivery before its PUBLISH, and the receipt of PUBREC before PUBREL. After a broken
//     connection or a crash, unacknowledged packets come again in order and with the same ids.
//   - The messages of one topic and QoS arrive in order.
//   - A shared subscription is a subscription of the stream, which consumers over HTTP can join. It is global if it was declared so.
//   - A slow client has a bounded queue, and then reads from the store. Nothing is dropped.
//   - Every publishing and every subscription checks the rights of the caller; a connection ends when they change.
//
// # Machines
//
// In a location of several machines every connection reaches the owner. If a follower runs the client's fabric, the owner authenticates the
// client and forwards the connection from its first byte. A move ends the connections and delayed wills of a fabric as a shutdown does.
//
// # Goroutines
//
// Each connection has a goroutine that reads. Its publisher has one while messages wait for their commit, its sender one from the first
// subscription on, and each membership in a shared group one. All end before Serve returns. The connections to a fabric share a hub, with one
// goroutine that watches for new streams and one tail for each stream with connected subscribers. A delayed will has a goroutine until Server.Close.
package mqtt
