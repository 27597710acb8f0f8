// Package mqtt is a broker for MQTT 3.1.1 and 5. It stores messages in the database's streams: durable logs of keyed messages, as in
// Kafka. It publishes through package api, and keeps sessions in package mqttstore.
//
// # Topics
//
// A topic is the key of a message. Topics are stored in the stream `mqtt`, unless their first level names another stream: then
// they are stored there, and the rest of the topic is the key. So messages published over other protocols have topics too, and
// a dedicated stream gives topics their own rights, retention and consumers. A filter reads every stream that can hold its
// topics, so a subscription continues when such a stream is created or dropped.
//
// # Clients
//
// A client signs in with a password, an API key, a certificate, the token of an identity provider, or a ticket (a short-lived signed credential).
// Its roles determine its rights, and can list the topic filters that it may use (topic patterns).
//
// # Guarantees
//
//   - A message is on disk before the client gets PUBACK or PUBREC. A persistent session stores the id of a QoS 2 message in the same
//     transaction, and its release before PUBCOMP.
//   - A persistent session stores the packet id of a delivery before its PUBLISH, and the receipt of PUBREC before PUBREL. After a broken
//     connection or a crash, unacknowledged packets come again in order and with the same ids.
//   - The messages of one topic and QoS arrive in order.
//   - An MQTT shared subscription is a consumer group of the stream, which consumers over HTTP can join.
//     If the group was declared global, it spans all locations.
//   - A slow client has a bounded queue, and then reads from the store. Nothing is dropped.
//   - Every PUBLISH and every SUBSCRIBE checks the rights of the caller; a connection ends when they change.
//
// # Machines
//
// A location can run on several machines, which form a Raft group. Every connection reaches the leader (the owner, in the code). If
// the leader has assigned the client's fabric to a follower, it authenticates the client and proxies the connection from its first
// byte. Moving a fabric to another machine has the same effect on its connections and delayed will messages as a shutdown.
//
// # Delivery
//
// Suppose that many clients subscribe to topics of one stream. The stream grows by batches, each holding what one transaction has
// published, which a location numbers in order of arrival. A single reader, the tail, reads them for all clients. It queues the
// messages in each client's feed, which is that client's cursor in the stream. The retained messages of a filter are read separately,
// by a scan.
//
// Each client has a sender loop. An iteration (step) turns queued messages into flights: deliveries that await sending or
// acknowledgement. Of a message that is scheduled for later, the session keeps a copy (parked) or only a reference (deferred).
//
// # Goroutines
//
// Each connection has a read goroutine. Its publisher runs a goroutine while messages wait for their commit, and its sender
// runs one from the first subscription on. Each membership in a shared group adds another, and so does each region
// or shard that the session reads. All end before Serve returns. The
// connections to a fabric share a hub, with one goroutine that watches for new streams and one tail for each stream with
// connected subscribers. A delayed will has a goroutine until Server.Close.
package mqtt
