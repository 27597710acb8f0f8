package flow_test

import (
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
)

func TestSourcesReadTopics(t *testing.T) {
	t.Parallel()
	var events []flow.Event
	for _, topic := range []string{"v", "v/a", "v/b/speed", "v/c/speed/max", "v/d/door"} {
		events = append(events, flow.Event{Origin: 1, At: 1, Topic: topic, Payload: []byte(`{"f": "forged"}`)})
	}
	for options, want := range map[string]string{
		"type = 'mqtt', topic = 'v/{{f}}/speed'":                  "b",
		"type = 'mqtt', topic = 'v/{{f}}/#'":                      "a b c d",
		"type = 'mqtt', topic = 'v/+/{{f}}'":                      "speed door",
		"type = 'mqtt', topic = 'v/+/speed/#', topic.field = 'f'": "v/b/speed v/c/speed/max",
		"topic.field = 'f'":                                       "v v/a v/b/speed v/c/speed/max v/d/door",
		"type = 'mqtt', topic = 'v/a'":                            "forged",
	} {
		rows, faults := runStep(compile(t, "CREATE SOURCE v WITH ("+options+") (f STRING); INSERT INTO o SELECT f FROM v;").New(), 0, events...)
		if got := strings.NewReplacer(`o{"f":"`, "", `"}`, "").Replace(strings.Join(rows, " ")); got != want || len(faults) > 0 {
			t.Errorf("%s gives %s %v, want %s", options, got, faults, want)
		}
	}
}

func TestMistakesInTopicsOfSources(t *testing.T) {
	t.Parallel()
	const source = "CREATE SOURCE v WITH (type = 'mqtt', topic = "
	for declaration, want := range map[string]string{
		source + "'{{f}}/a') (f STRING);":                                         "write out the first level",
		source + "'v/car-{{f}}') (f STRING);":                                     "whole levels",
		source + "'v/#/a') (f STRING);":                                           "comes last",
		source + "'v/{{g}}') (f STRING);":                                         "g is not a field",
		source + "'v/{{f}}') (f INT);":                                            "declare it as STRING",
		source + "'v/{{f}}', topic.field = 'f') (f STRING);":                      "twice",
		source + "'v/{{f}}', stream = 'w') (f STRING);":                           "leave out the option stream",
		"CREATE STREAM v WITH (topic.field = 'f') (f STRING);":                    "CREATE SOURCE",
		"CREATE SOURCE v WITH (type = 'database', topic.field = 'f') (f STRING);": "have no topic",
		source + "'v/{{f}}') (f STRING); CREATE SOURCE w WITH (stream = 'v') (f STRING); INSERT INTO p SELECT f FROM w;": "two sources read v",
	} {
		if _, err := pipeline.Read(declaration + " INSERT INTO o SELECT f FROM v;"); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", declaration, err, want)
		}
	}
}

// Partitioning by key uses the whole MQTT topic. It is refused if topics that share the value of a field could land in different partitions.
func TestPlacementByKeyRefusesFieldsThatItWouldSplit(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		placement, topic string
		refused          bool
	}{
		{"key", "'v/{{f}}/{{g}}'", true},
		{"key", "'v/{{f}}/#'", true},
		{"key", "'v/+/{{f}}'", true},
		{"key", "'v/{{f}}/+', topic.field = 'g'", true},
		{"key", "'v/{{f}}/speed'", false},
		{"key", "'v/+/#', topic.field = 'f'", false},
		{"key", "'v/#'", false},
		{"one", "'v/{{f}}/{{g}}'", false},
		{"origin", "'v/{{f}}/#'", false},
	} {
		_, err := pipeline.Read("@App:placement('" + c.placement + "') CREATE SOURCE v WITH (type = 'mqtt', topic = " + c.topic + ") (f STRING, g STRING); " +
			"INSERT INTO o SELECT f, count() AS n FROM v GROUP BY f;")
		if (err != nil) != c.refused || err != nil && !strings.Contains(err.Error(), "keeps whole topics together") {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
