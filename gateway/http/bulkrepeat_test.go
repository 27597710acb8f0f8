package http

import (
	"sync"
	"testing"
	"testing/synctest"
)

// A client repeats a request whose commit is still waiting for the disk.
func TestRepeatBehindItsSharedCommitIsAnsweredFromIt(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"c"}`)
		resume := w.disks["demo/_system"].block()
		var answers [3]answer
		var wait sync.WaitGroup
		for i, body := range []string{`[{"_key":"other"}]`, `[{"_key":"a"},{"_key":"b"}]`, `[{"_key":"a"},{"_key":"b"}]`} {
			wait.Go(func() { answers[i] = w.call("POST", base+"/document/c", body, "Idempotency-Key", body) })
			synctest.Wait()
		}
		resume()
		wait.Wait()
		if answers[1].body != answers[2].body {
			t.Errorf("the first answer is %s, and the repeat's %s", answers[1].body, answers[2].body)
		}
	})
}
