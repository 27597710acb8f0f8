package bench

import "slices"

// mqttRows are the report rows for `bench/run.sh mqtt`. In a row, limit means that lower is better, and one(workload, metric) reads a single metric.
func mqttRows() []row {
	mosquittoRows := func(what, unit, workload string) []row {
		return []row{
			{what: what + ", against Mosquitto", unit: "x", target: 0.5, value: ratio("mqtt-"+workload, "per_second", "mosquitto-"+workload, "per_second")},
			untargeted("the same: Selvedge", unit, "mqtt-"+workload, "per_second"),
			untargeted("the same: Mosquitto", unit, "mosquitto-"+workload, "per_second"),
		}
	}
	return slices.Concat(
		[]row{
			{what: "10,000 connections that publish once a second: peak resident memory", unit: "MiB", target: 1024, limit: true, value: one("mqtt-fleet", "server_peak_mib")},
			untargeted("the same: acknowledged messages", "/s", "mqtt-fleet", "per_second"),
			untargeted("the same: time until PUBACK, p50", "ms", "mqtt-fleet", "p50_ms"),
			untargeted("the same: time until PUBACK, p99", "ms", "mqtt-fleet", "p99_ms"),
		},
		mosquittoRows("Durable publishing, 20 messages in flight on each connection", "/s", "publish"),
		mosquittoRows("Durable publishing, one message in flight on each connection", "/s", "publish-single"),
		mosquittoRows("Fan-out to 1,000 clean sessions", "deliveries/s", "fan-out"),
		mosquittoRows("Fan-out to 1,000 persistent sessions", "deliveries/s", "fan-out-persistent"),
	)
}
