package mqtt

import "github.com/selvedge-db/selvedge/api/operation"

// connectOperation presents a whole MQTT connection to the API as one request, for authorization and metering.
var connectOperation = operation.Spec{
	ID:       "connectByMQTT",
	Right:    operation.Authenticated, // any valid credential may connect
	Scope:    operation.OfNothing,     // packets are authorised one by one instead
	Class:    operation.Streams,       // a long-lived request
	Regional: operation.ByHeader,      // runs in the geo-partition that the client names, if any
	Fabric:   true,
	Data:     true, // needs the fabric's contents, so it is served by the machine that runs the fabric
}

// Packets are authorised as the equivalent HTTP operations, so that a role
// which denies one denies both.
var (
	createOperation    = operation.Find("createStream")
	publishOperation   = operation.Find("publishMessages")
	subscribeOperation = operation.Find("consumeBySocket")
)
