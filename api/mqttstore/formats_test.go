package mqttstore

import (
	"encoding/json"
	"testing"
)

func TestHeadWithParts(t *testing.T) {
	t.Parallel()
	const sample = `{"owner":"o","expiry":60,"subscriptions":[{"filter":"#00","stream":"a","region":"eu"}],"parts":[{"region":"eu","member":"fra","slot":255,"left":9}]}`
	var h head
	if err := json.Unmarshal([]byte(sample), &h); err != nil || string(encodeHead(h, nil)) != sample {
		t.Errorf("read %+v, %v", h, err)
	}
}
