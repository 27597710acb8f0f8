package mesh

import (
	"context"
	"errors"
	"testing"
)

func TestKeptCallsShareAConnectionAndTellWhatWasNotSent(t *testing.T) {
	t.Parallel()
	arrived := make(chan struct{})
	a := newTransport(t, Config{Name: "a", Handler: newRecorder(t)})
	b := newTransport(t, Config{Name: "b", Handler: newRecorder(t), OnCall: func(ctx context.Context, _, method string, _ []byte) ([]byte, error) {
		if method == "hang" {
			close(arrived)
			<-ctx.Done()
		}
		address, _, err := remote(ctx)
		return []byte(address), err
	}})
	to := Peer{Name: "b", Address: listen(t, b)}
	first, err := a.CallKept(t.Context(), to, "address", nil)
	if err != nil {
		t.Fatal(err)
	}
	if second, err := a.CallKept(t.Context(), to, "address", nil); err != nil || string(second) != string(first) {
		t.Errorf("calls came from %s and %s, %v", first, second, err)
	}
	failed := make(chan error)
	go func() {
		_, err := a.CallKept(t.Context(), to, "hang", nil)
		failed <- err
	}()
	<-arrived
	closeTransport(t, b)
	if err := <-failed; err == nil || errors.Is(err, ErrUnsent) {
		t.Errorf("a call that was broken off: %v", err)
	}
	if _, err := a.CallKept(t.Context(), to, "address", nil); !errors.Is(err, ErrUnsent) {
		t.Errorf("a call to a location that is gone: %v", err)
	}
}
