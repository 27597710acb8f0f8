package main

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
)

func rewriteFile(t *testing.T, file, text string) {
	t.Helper()
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// After the bad row is corrected in the file, as the error suggests, the import resumes after the rows already imported.
func TestImportResumesCorrectedFile(t *testing.T) {
	t.Parallel()
	f := newFakeLocation(t)
	file := write(t, "r.csv", "id,n\n1,5\n2,x\n3,7\n")
	args := []string{"import", file, "--to", "c", "--types", "n=number", "--batch", "1"}
	f.command(t, args...).want(t, exitFailed, file+":3:", "--resume goes on when the row is corrected")
	rewriteFile(t, file, "id,n\n1,6\n2,6\n3,7\n")
	f.command(t, append(args, "--resume")...).want(t, exitFailed, "has changed since", "put the earlier rows back", "empty the collection c")
	rewriteFile(t, file, "id,n\r\n\"1\",5\r\n2,6\r\n3,7\r\n")
	f.command(t, append(args, "--resume")...).want(t, exitDone, "imported 3, skipped 0")
	if n := len(f.documents("c")); n != 3 || exists(file+stateSuffix) {
		t.Errorf("%d documents, want 3; state left: %v", n, exists(file+stateSuffix))
	}
}

// TestImportOfEditedRows corrects, removes and adds rows after each failed import. At the end each row was imported once.
func TestImportOfEditedRows(t *testing.T) {
	t.Parallel()
	for seed := range uint64(60) {
		random := rand.New(rand.NewPCG(seed, 1))
		var rows []string
		generated := 0
		add := func(at int, bad bool) {
			row := fmt.Sprintf(`{"n":%d}`, generated)
			if bad {
				row = []string{fmt.Sprintf(`{"_key":"a/b","n":%d}`, generated), "bad " + fmt.Sprint(generated)}[random.IntN(2)]
			}
			rows, generated = slices.Insert(rows, at, row), generated+1
		}
		for range 12 {
			add(len(rows), random.IntN(3) == 0)
		}
		f := newFakeLocation(t)
		file := write(t, "rows.jsonl", strings.Join(rows, "\n"))
		args := []string{"import", file, "--to", "c", "--batch", fmt.Sprint(1 + random.IntN(8))}
		r := f.command(t, args...)
		for tries := 0; r.code != exitDone; tries++ {
			if tries == 100 {
				t.Fatalf("seed %d: the import never succeeds: %s", seed, r.err)
			}
			for i := len(rows) - 1; i >= 0; i-- {
				if strings.HasPrefix(rows[i], `{"n"`) {
					continue
				}
				switch rows = slices.Delete(rows, i, i+1); random.IntN(4) {
				case 0: // the row is removed without a replacement
				case 1:
					add(i, false)
					add(i, false)
				default:
					add(i, random.IntN(4) == 0)
				}
			}
			rewriteFile(t, file, strings.Join(rows, "\n"))
			r = f.command(t, append(args, "--resume")...)
		}
		var got []string
		for _, document := range f.documents("c") {
			var d struct{ N int }
			if err := json.Unmarshal(document, &d); err != nil {
				t.Fatal(err)
			}
			got = append(got, fmt.Sprintf(`{"n":%d}`, d.N))
		}
		slices.Sort(got)
		if slices.Sort(rows); !slices.Equal(got, rows) {
			t.Errorf("seed %d, %v: imported %v, want %v", seed, args[4:], got, rows)
		}
	}
}

func TestResumeWithoutStateImportsFromStart(t *testing.T) {
	t.Parallel()
	file := write(t, "r.csv", "id,n\n1,5\n")
	newFakeLocation(t).command(t, "import", file, "--to", "c", "--resume").want(t, exitDone, "there is nothing to resume", "imported 1")
}

func TestUnknownHashStaysUnknown(t *testing.T) {
	t.Parallel()
	if hash := extendHash(0, 7, 8); hash != 0 {
		t.Errorf("got %d, which the next resume would compare with the hash of all rows", hash)
	}
}
