package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestLateResumeDoesNotResendRowsWithoutKeys(t *testing.T) {
	t.Parallel()
	input, id := filepath.Join(t.TempDir(), "rows.csv"), fileIdentity{Size: 1}
	interrupted := importState{RunID: "a", Started: 1, Input: id, Rows: 1000, SentEnd: 2000, file: input + stateSuffix}
	if err := interrupted.save(); err != nil {
		t.Fatal(err)
	}
	resume := func(age time.Duration) *importRun {
		if err := os.Chtimes(interrupted.file, time.Time{}, time.Now().Add(-age)); err != nil {
			t.Fatal(err)
		}
		state, err := openImportState(input, id, true, importTarget{})
		if err != nil {
			t.Fatal(err)
		}
		return &importRun{state: state, rejectsUserKeys: true}
	}
	if err := resume(time.Minute).checkResend(); err != nil {
		t.Errorf("after a minute: %v", err)
	}
	points := resume(time.Hour)
	points.timeSeries = true
	if err := points.checkResend(); err != nil {
		t.Errorf("into a time series: %v", err)
	}
	late := resume(time.Hour)
	if err := late.run(t.Context()); !strings.Contains(fmt.Sprint(err), "rows 1001 to 2000 may be imported already") {
		t.Errorf("after an hour: %v", err)
	}
	late.flags.force = true
	if err := late.checkResend(); err != nil {
		t.Errorf("with --force: %v", err)
	}
}
