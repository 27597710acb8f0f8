package subject

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
)

func TestJobThatBeginsAfterTheRequestStopsAMove(t *testing.T) {
	t.Parallel()
	withFixture(t, func(w *fixture) {
		var job atomic.Value
		job.Store("")
		w.eu.BusyJob = func() (string, error) { return job.Load().(string), nil }
		w.check(w.eu.write(`people eu:ana {"region":"eu"}`))
		w.unstable.Store(true)
		defer w.start()()
		_, err := w.eu.Move(w.Context(), MoveRequest{Subject: "eu:ana", To: "us"})
		w.check(err)
		job.Store("a job is under way")
		w.unstable.Store(false)
		if _, err := w.move("eu:ana", "us"); err == nil || !strings.Contains(err.Error(), "a job is under way") {
			w.Fatalf("the move gives %v", err)
		}
		job.Store("")
		_, err = w.move("eu:ana", "us")
		w.check(err)
	})
}

func TestErasureNarrowsTheCheckpointsOfBatchedQueries(t *testing.T) {
	t.Parallel()
	withFixture(t, func(w *fixture) {
		for _, key := range []string{"a", "al", "ana", "ana2", "ana:1", "bo", "cy"} {
			w.check(w.eu.write(fmt.Sprintf(`people eu:%s {"region":"eu","mail":%[1]q}`, key)))
		}
		w.check(reserved.Ensure(w.Context(), w.eu.Fabric, reserved.Application))
		people, _ := w.eu.Fabric.Collection("people")
		running := func(next, last string) string {
			return fmt.Sprintf(`{"last":"eu:%s","next":"eu:%s","scanned":1,"sourceId":%q,"state":"running"}`, last, next, people.ID())
		}
		cases := [][2]string{
			{running("ana", "cy"), running("ana2", "cy")},
			{running("ana:1", "cy"), running("bo", "cy")},
			{running("a", "ana"), running("a", "al")},
			{running("ana", "ana:1"), running("ana2", "ana2")},
			{running("a", "cy"), running("a", "cy")},
			{running("ana", "ana"), fmt.Sprintf(`{"scanned":1,"sourceId":%q,"state":"done","total":1}`, people.ID())},
			{`{"next":"eu:ana","sourceId":"dropped"}`, `{"sourceId":"dropped","state":"cancelled"}`},
		}
		line := func(i int, checkpoint string) string {
			return fmt.Sprintf(`%s %s%d {"format":1,"json":%q}`, reserved.Application, fabric.BatchCheckpointPrefix, i, checkpoint)
		}
		for i, c := range cases {
			w.check(w.eu.write(line(i, c[0])))
		}
		defer w.start()()
		if receipt := w.erase("eu:ana", true); !receipt.Complete {
			w.Fatalf("the receipt is %+v", receipt)
		}
		for i, c := range cases {
			if stored := w.eu.dump(true); !strings.Contains(stored, line(i, c[1])) {
				w.Errorf("%s has not become %s:\n%s", c[0], c[1], stored)
			}
		}
		v := w.eu.Fabric.View()
		defer func() { _ = v.Close() }()
		w.check(scan(v, []byte{0}, []byte{0xff}, func(key, data []byte) error {
			if erasedName.Match(data) {
				w.Errorf("%q has %q", key, data)
			}
			return nil
		}))
	})
}
