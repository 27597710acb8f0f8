package dispatchtest_test

import (
	"testing"

	"github.com/selvedge-db/selvedge/dispatch/dispatchtest"
)

func TestGateways(t *testing.T) {
	t.Parallel()
	dispatchtest.Run(t, dispatchtest.HTTP())
}
