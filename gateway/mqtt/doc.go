// Package mqtt speaks MQTT 3.1.1 and 5 with devices. It publishes through package api, and keeps sessions in package mqttstore.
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
// Its rights are its permissions. Topic patterns are the filters in its roles that say which topics it may use.
//
// # Guarantees
//
//   - A message is on disk before the client gets PUBACK or PUBREC. A persistent session stores the id of a QoS 2 message in the same
//     transaction, and its release before PUBCOMP.
//   - A persistent session stores the packet id of a delivery before its PUBLISH, and the receipt of PUBREC before PUBREL. After a broken
//     connection or a crash, unacknowledged packets come again in order and with the same ids.
//   - The messages of one topic and QoS arrive in order.
//   - A shared subscription is a subscription of the stream, which consumers over HTTP can join. Its consumers form a group.
//     If it was declared global, all locations share it.
//   - A slow client has a bounded queue, and then reads from the store. Nothing is dropped.
//   - Every PUBLISH and every SUBSCRIBE checks the rights of the caller; a connection ends when they change.
//
// # Machines
//
// In a location of several machines every connection reaches the leader (the owner). If a follower runs the client's fabric, the owner
// authenticates the client and forwards the connection from its first byte. Moving a fabric to another machine ends its connections and
// delayed wills as a shutdown does.
//
// # Delivery
//
// A tail reads the new messages of one stream for all clients, and queues them in feeds. A feed is one client's cursor in one stream. A client's
// sender runs a loop; in each iteration (a step) it turns messages into flights, which are deliveries that await sending or acknowledgement.
// A scan reads the retained messages of a filter. A message that is not due yet is parked (stored with the session) or deferred (kept in memory).
// A batch is what one transaction has published to a stream; a location numbers the batches in order of arrival.
//
// # Goroutines
//
// Each connection has a read goroutine. Its publisher runs a goroutine while messages wait for their commit, and its sender
// runs one from the first subscription on. Each membership in a shared group adds another. All end before Serve returns. The
// connections to a fabric share a hub, with one goroutine that watches for new streams and one tail for each stream with
// connected subscribers. A delayed will has a goroutine until Server.Close.
package mqtt
