package operation

import "testing"

func TestEveryOperationHasARetryClass(t *testing.T) {
	t.Parallel()
	for _, s := range All() {
		if s.Retry != Safe && s.Retry != Keyed && s.Retry != Unsafe {
			t.Errorf("%s: set Retry to Safe, Keyed or Unsafe", s.ID)
		}
		if s.ReadOnly() && s.Retry != Safe || s.ClaimsKey && s.Retry != Keyed {
			t.Errorf("%s cannot be %s", s.ID, s.Retry)
		}
	}
}
