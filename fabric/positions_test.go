package fabric_test

import (
	"strconv"
	"testing"

	"github.com/selvedge-db/selvedge/fabric"
)

func TestOneTransactionCannotExceedTheLimitOfPositions(t *testing.T) {
	t.Parallel()
	r := newDelayReplicas(t, 0)[0]
	r.storePosition("s", "first", 1, []byte("r"))
	var writes []fabric.PositionWrite
	for i := range 1024 {
		writes = append(writes, fabric.PositionWrite{Stream: "s", Name: strconv.Itoa(i), Data: []byte("r")})
	}
	if _, err := r.try(fabric.Transaction{Positions: writes}); fabric.CodeOf(err) != fabric.TooLarge {
		t.Fatalf("1,025 positions: %v", err)
	}
	writes[0].Name = "first"
	if _, err := r.try(fabric.Transaction{Positions: writes}); err != nil {
		t.Errorf("1,024 positions: %v", err)
	}
}
