package messages

import (
	"encoding/hex"
	"testing"

	"github.com/selvedge-db/selvedge/fabric/layout"
)

func TestTheIndexOfSparedMessagesKeepsItsFormat(t *testing.T) {
	t.Parallel()
	l := Log{Keys: layout.NewKeys(1), Collection: 9}
	key := l.sparedKey(Spared{Due: 1, Position: Position{Number: 2, Index: 3}})
	if got := hex.EncodeToString(key[len(l.Keys.MessageSpace(9)):]); got != "64"+"0000000000000001"+"0000000000000002"+"00000003" {
		t.Errorf("the key ends with %s", got)
	}
}
