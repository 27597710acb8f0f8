package pipelinerunner_test

import (
	"fmt"
	"testing"
	"time"
)

// Each connection of a pipeline (an input, lookup table or output) reports its own row count and backlog.
func TestEachConnectionHasItsOwnMetrics(t *testing.T) {
	t.Parallel()
	for placement, modifier := range map[string]string{"origin": "", "key": "", "everywhere": "LOCAL"} {
		atLocation(t, func(l *location) {
			want := func(connections string) {
				l.t.Helper()
				if got := fmt.Sprint(l.info().Connections); got != connections {
					l.t.Errorf("with the placement %s the connections are\n%s, want\n%s", placement, got, connections)
				}
			}
			l.deploy(fmt.Sprintf(`@App:placement('%s') CREATE STREAM a (x LONG); CREATE STREAM b (x LONG); CREATE TABLE t (x LONG); CREATE STREAM %s out (x LONG);
				INSERT INTO out SELECT x FROM a[x > 1]; INSERT INTO out SELECT b.x FROM b LEFT JOIN t ON t.x == b.x;`, placement, modifier))
			l.stop()
			l.publish("a", `{"x":1}`, `{"x":2}`, `{"x":3}`)
			l.publish("b", `{"x":1}`, `{"x":2}`)
			want("[{{input stream a} 0 3} {{input stream b} 0 2} {{lookup collection t} 0 0} {{output stream out} 0 0}]")
			l.start()
			l.advance(15 * time.Second)
			want("[{{input stream a} 3 0} {{input stream b} 2 0} {{lookup collection t} 0 0} {{output stream out} 4 0}]")
		})
	}
}
