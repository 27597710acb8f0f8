package mqtt

import "strings"

// bridgeStateTopic is the topic on which a Mosquitto bridge publishes 1 when it has connected, and 0 as its will.
func bridgeStateTopic(client string) string { return "$SYS/broker/connection/" + client + "/state" }

// reservedTopic reports whether a topic is closed to a client's messages. The only open topic that begins with a dollar sign is the client's own
// state as a bridge. It does not depend on protocolState.bridge, because a bridge of MQTT 5 does not announce itself.
func reservedTopic(topic, client string) bool {
	return strings.HasPrefix(topic, "$") && topic != bridgeStateTopic(client)
}
