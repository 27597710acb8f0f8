package openapi

const (
	socketOptions = `otp?: string, ticket?: string`
	streamPath    = "/streams/{collection}"
	socketPath    = "/_ws/ws/v2/"
	socketTopic   = "/persistent/{tenant}/{namespace}/{collection}"
)

// streamOperations are the HTTP routes of streams, which are publish/subscribe logs. {collection} is the name of a stream, with or
// without the prefix "c8globals." (replicated) or "c8locals." (at one location). A subscription is a consumer group with a stored
// position. A room is a channel for presence and for broadcasts that are not stored; its guests are the connected clients.
//
// The field Also lists alias routes, Hidden omits an operation from the OpenAPI document, and Alone excludes it from batches and
// background jobs. Reserved keeps the last word of a path from matching a parameter of another route.
var streamOperations = []Operation{
	{Method: "GET", Path: "/streams", ID: "listStreams", Summary: "Lists streams.", Query: `global?: boolean`, Replies: `200 {...Ok, result: [Stream]}`},
	{Method: "POST", Path: streamPath, ID: "createStream", Summary: "Creates a stream at all locations, or with global=false only at this one. With compact=true it keeps the last message of each key beyond the retention. An optional body can have a placement, the rule that assigns messages to regions.", Query: `global?: boolean, retention?: string, compact?: boolean`, Replies: `202 {...Ok, result: {stream-id: string}}`},
	{Method: "GET", Path: streamPath, ID: "getStream", Summary: "Shows a stream.", Replies: `200 {...Ok, result: Stream}`},
	{Method: "PUT", Path: streamPath, Also: "POST " + streamPath + "/expiry/{seconds}", ID: "keepStream", Summary: "Changes the retention and the compaction of a stream. An omitted setting stays. An empty retention restores the default, unless compact is also given. Deleted messages do not come back.", Query: `retention?: string, compact?: boolean`, Replies: `200 {...Ok, result: Stream, warnings?: [string]}`},
	{Method: "GET", Path: "/streams/ttl", ID: "getStreamsTTL", Summary: "Returns the retention of new streams in seconds; with global=false, that of this location's local streams.", Query: `global?: boolean`, Replies: `200 {...Ok, result: integer}`},
	{Method: "POST", Path: "/streams/ttl/{seconds}", ID: "setStreamsTTL", Summary: "Sets the retention of the fabric's streams, and of those that are created later. global limits that to the global streams, or to this location's local ones. The streams that the server fills keep theirs.", Query: `global?: boolean`, Replies: `200 {...Ok, result: string, warnings?: [string]}`},
	{Method: "DELETE", Path: streamPath, ID: "dropStream", Summary: "Drops a stream with its messages and subscriptions.", Query: `global?: boolean, force?: boolean`, Replies: `202 Ok`},
	{Method: "POST", Path: streamPath + "/publish", ID: "publishMessage", Summary: "Publishes the body as one message.", Query: `global?: boolean, key?: string`, Body: `string`, BodyMedia: "application/octet-stream", Replies: `202 {...Ok, result: string | null}`},
	{Method: "POST", Path: streamPath + "/messages", ID: "publishMessages", Summary: "Publishes messages in one transaction, and returns their ids.", Body: `[Publication]`, Replies: `202 {...Ok, result: [string]}`},
	{Method: "GET", Path: streamPath + "/messages", ID: "readMessages", Summary: "Reads the messages after the position in after. next in the reply is the position after them. wait is how many seconds to wait for a message.", Query: `after?: string, limit?: integer, wait?: integer`, Replies: `200 {...Ok, result: [Message], next: string}`},
	{Method: "GET", Path: streamPath + "/subscriptions", ID: "nameSubscriptions", Summary: "Lists the names of the subscriptions of this location and of the global ones.", Query: `global?: boolean`, Replies: `200 {...Ok, result: [string], moreSessions?: integer}`},
	{Method: "GET", Path: streamPath + "/backlog", Also: "GET " + streamPath + "/stats", ID: "listSubscriptions", Summary: "Lists the subscriptions of this location and the global ones, with their backlog.", Query: `global?: boolean`, Replies: `200 {...Ok, result: [Subscription], moreSessions?: integer}`},
	{Method: "PUT", Path: streamPath + "/subscriptions/{subscription}", ID: "setSubscription", Summary: "Creates or changes a subscription. It belongs to this location, or with scope=global in the body to all locations. A new one begins after the position in after, or with the next message. An existing one keeps its position, and the settings that the body omits. Only its creator or an admin of the stream can change it, or consume from it if it is private.", Body: `{scope?: string, type?: string, ackTimeout?: integer, retryDelay?: integer, attempts?: integer, deadLetter?: string, private?: boolean, after?: string}`, Replies: `200 {...Ok, result: Subscription, warnings?: [string]}`},
	{Method: "POST", Path: streamPath + "/subscriptions/{subscription}/seek", ID: "seekSubscription", Summary: "Moves a subscription back to deliver messages again, or forward to skip them. Its consumers are disconnected and can connect again. With dryRun it only returns the backlog that the subscription would have. Moving needs its creator or an admin of the stream.", Body: `{after: string, dryRun?: boolean}`, Replies: `200 {...Ok, result: Subscription}`},
	{Method: "POST", Path: streamPath + "/clearbacklog/{subscription}", ID: "clearBacklog", Summary: "Acknowledges all messages of a subscription that has no consumers. It needs its creator or an admin of the stream.", Query: `global?: boolean`, Replies: `200 Done`},
	{Method: "POST", Path: "/streams/clearbacklog/{subscription}", Also: "POST /streams/clearbacklog", ID: "clearBacklogs", Reserved: true, Hidden: true, Summary: "Clears the backlog of every subscription with this name, in all streams."},
	{Method: "POST", Path: streamPath + "/subscriptions/{subscription}/pull", ID: "pullMessages", Summary: "Receives messages, which the caller must acknowledge within lease seconds. wait is how many seconds to wait for a message.", Query: `limit?: integer, lease?: integer, wait?: integer`, Replies: `200 {...Ok, lease: string | null, result: [Message], global: boolean, type?: string}`},
	{Method: "POST", Path: streamPath + "/subscriptions/{subscription}/ack", ID: "acknowledgeMessages", Summary: "Acknowledges pulled messages. Messages in failed are redelivered after at least delay milliseconds. Messages in released are redelivered at once, without counting a failed attempt.", Body: `{lease: string, ids?: [string], failed?: [string], released?: [string], delay?: integer | string}`, Replies: `200 Done`},
	{Method: "POST", Path: streamPath + "/subscriptions/{subscription}/extend", ID: "extendLease", Summary: "Extends the lease on the unacknowledged messages of a pull. It then ends after the given seconds, 30 by default.", Body: `{lease: string, seconds?: integer}`, Replies: `200 Done`},
	{Method: "DELETE", Path: streamPath + "/subscriptions/{subscription}", Also: "DELETE " + streamPath + "/subscription/{subscription}", ID: "removeSubscription", Summary: "Removes a subscription that has no consumers. result says whether it existed. It needs its creator or an admin of the stream.", Query: `global?: boolean`, Replies: `200 Done`},
	{Method: "DELETE", Path: "/streams/subscription/{subscription}", ID: "removeSubscriptions", Reserved: true, Hidden: true, Summary: "Removes every subscription with this name, in all streams."},
	{Method: "GET", Path: streamPath + "/rooms/{room}", ID: "listGuests", Summary: "Lists the clients that are present in a room of the stream.", Replies: `200 {...Ok, result: [{id: string, data?: any}]}`},
	{Method: "POST", Path: streamPath + "/rooms/{room}", ID: "sayInRoom", Summary: "Broadcasts the body to the clients in a room, without storing it.", Body: `any`, Replies: `202 Ok`},
	{Method: "GET", Path: streamPath + "/rooms/{room}/enter", ID: "enterRoom", Alone: true, Hidden: true, Summary: "Joins a room over a WebSocket, until the socket closes.", Query: `data?: string, heartbeat?: boolean, ` + socketOptions},
	{Method: "GET", Path: socketPath + "producer" + socketTopic, ID: "publishBySocket", Alone: true, Hidden: true, Summary: "Publishes messages over a WebSocket.", Query: socketOptions},
	{Method: "GET", Path: socketPath + "consumer" + socketTopic + "/{subscription}", ID: "consumeBySocket", Alone: true, Hidden: true, Summary: "Receives the messages of a subscription over a WebSocket.", Query: socketOptions},
	{Method: "GET", Path: socketPath + "reader" + socketTopic, ID: "readBySocket", Alone: true, Hidden: true, Summary: "Receives the messages after a position over a WebSocket.", Query: socketOptions},
}
