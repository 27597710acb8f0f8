package mqtt

import "strings"

// bridgeStateTopic is the topic on which a Mosquitto bridge publishes 1 when it has connected, and 0 as its will.
func bridgeStateTopic(client string) string { return "$SYS/broker/connection/" + client + "/state" }

// isReservedTopic reports whether a client is forbidden to publish to a topic. The only allowed topic that begins with a dollar
// sign is the client's own bridge state. This does not depend on protocolState.bridge, because an MQTT 5 bridge does not
// announce itself.
func isReservedTopic(topic, client string) bool {
	return strings.HasPrefix(topic, "$") && topic != bridgeStateTopic(client)
}
