package api

import (
	"context"
	"testing"
)

func TestSecretIsFetchedOnceAndOutlivesATimeout(t *testing.T) {
	t.Parallel()
	var secrets resultSecrets
	name := secretName{source: "eu"}
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	for i, reply := range []sourceReply{{SecretID: "1", Secret: "good"}, {}} {
		unlock, err := secrets.lockFetch(ended, name)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := secrets.lockFetch(ended, name); err == nil {
			t.Fatal("two fetches run at once")
		}
		secrets.put(name, reply, int64(i))
		unlock()
	}
	if got := secrets.get(name); got.Secret != "good" || got.receivedMs != 0 || got.askedMs != 1 {
		t.Errorf("after a timeout: %+v", got)
	}
}
