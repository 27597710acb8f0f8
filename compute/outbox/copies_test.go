package outbox

import (
	"encoding/json"
	"testing"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/delivery"
)

func TestLaterCopiesAreAsOldAsTheirRequest(t *testing.T) {
	t.Parallel()
	early, late := clock.Stamp{Time: 1 << 50, Origin: 1}, clock.Stamp{Time: 1 << 51, Origin: 1}
	id := stream.MessageID(&delivery.Message{Stamp: early})
	for name, c := range map[string]struct {
		delivery.Message
		want int64
	}{
		"request":   {delivery.Message{Stamp: late, Key: []byte("ana")}, late.Time.Millis()},
		"answer":    {delivery.Message{Stamp: late, Key: []byte(id)}, early.Time.Millis()},
		"postponed": {delivery.Message{Stamp: late, Properties: []byte(`{"selvedge-request":"` + id + `"}`)}, early.Time.Millis()},
		"fault":     {delivery.Message{Stamp: late, Tag: delivery.Tag{Fault: true}}, 0},
	} {
		if got := originMs(&c.Message); got != c.want {
			t.Errorf("%s: got %d, want %d", name, got, c.want)
		}
	}
}

func TestFormatOfRequesters(t *testing.T) {
	t.Parallel()
	var r Requester
	if err := json.Unmarshal([]byte(`{"function":"f","reply":"answers"}`), &r); err != nil || r != (Requester{"f", "answers"}) {
		t.Errorf("%+v, %v", r, err)
	}
}
