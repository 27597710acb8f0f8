package mqtt

import "github.com/selvedge-db/selvedge/api/operation"

// connectOperation describes a whole connection for authorization and metering. Any valid credential opens one; its packets are
// authorised one by one. Class Streams means a long-lived request. Fabric and Data mean that it needs the fabric and its
// contents. ByHeader means that it runs in the region (geo-partition) that the client names, if any.
var connectOperation = operation.Spec{ID: "connectByMQTT", Right: operation.Authenticated, Scope: operation.OfNothing, Class: operation.Streams, Regional: operation.ByHeader,
	Fabric: true, Data: true}

// identifyOperation only authenticates the client. Unlike connectOperation, it can run on any machine of the location.
var identifyOperation = operation.Spec{ID: connectOperation.ID, Right: operation.Authenticated, Scope: operation.OfNothing, Unmetered: true,
	Regional: operation.ByHeader}

// Packets are authorised as the equivalent HTTP operations, so that a role
// which denies one denies both.
var (
	createOperation    = operation.Find("createStream")
	publishOperation   = operation.Find("publishMessages")
	subscribeOperation = operation.Find("consumeBySocket")
)
