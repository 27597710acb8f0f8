package machine

import (
	"errors"
	"testing"
)

func TestFatalErrorIsRecognisedByItsKind(t *testing.T) {
	t.Parallel()
	left := errors.New("has left")
	known := []FatalError{{Kind: "left", Err: left}}
	for sent, isLeft := range map[[2]string]bool{{"left", "in other words"}: true, {"", "has left"}: true, {"newer", "has left"}: false, {"", "other"}: false} {
		if err := receivedFatalError(known, sent[0], sent[1]); errors.Is(err, left) != isLeft || !isLeft && err.Error() != sent[1] {
			t.Errorf("%q gives %v", sent, err)
		}
	}
}
