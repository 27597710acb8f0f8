package dispatch

import (
	"testing"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/locationroute"
	"github.com/selvedge-db/selvedge/dispatch/command"
)

func TestReplyStatusShowsDoubt(t *testing.T) {
	t.Parallel()
	lost := api.Fail(api.ShuttingDown, "lost")
	lost.InDoubt = true
	for err, want := range map[*api.Error]int{
		nil:                                    0,
		api.Fail(api.BadParameter, "bad"):      400,
		api.Fail(api.DeadlineExceeded, "late"): locationroute.StatusInDoubt,
		lost:                                   locationroute.StatusInDoubt,
	} {
		message, _ := (&replyHead{err: err}).encode(func(*command.Coder) {})
		if got := ReplyStatus(commandCall.Method, message); got != want {
			t.Errorf("%v: got %d, want %d", err, got, want)
		}
		items := make([]command.Item, 2)
		items[1].Err = err
		message, _ = (&replyHead{undecided: hasUndecidedItem(&items)}).encode(func(*command.Coder) {})
		if got := ReplyStatus(commandCall.Method, message); (got == locationroute.StatusInDoubt) != (want == locationroute.StatusInDoubt) {
			t.Errorf("an item with %v: got %d", err, got)
		}
	}
}
