package mqtt

import "github.com/selvedge-db/selvedge/api/operation"

// connectOperation is a connection as a whole. Any valid credential opens one; its packets are authorised one by one.
var connectOperation = operation.Spec{ID: "connectByMQTT", Right: operation.Authenticated, Scope: operation.OfNothing, Class: operation.Streams, Regional: operation.ByHeader,
	Fabric: true, Data: true}

// identifyOperation is the part of connectOperation that any machine can do.
var identifyOperation = operation.Spec{ID: connectOperation.ID, Right: operation.Authenticated, Scope: operation.OfNothing, Unmetered: true,
	Regional: operation.ByHeader}

// Packets are authorised as the equivalent HTTP operations, so that a role
// which denies one denies both.
var (
	createOperation    = operation.Find("createStream")
	publishOperation   = operation.Find("publishMessages")
	subscribeOperation = operation.Find("consumeBySocket")
)
