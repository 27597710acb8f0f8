package main

import (
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/apptest/released"
)

// CONTRIBUTING.md says how a release is recorded.
var recordRelease = flag.String("record", "", "write the commands of the release with this name instead of checking")

// The commands stay compatible with those of each release. The other interfaces are checked in apptest, where each help text
// would need its own process.
func TestReleasedCommands(t *testing.T) {
	t.Parallel()
	const recordings, file = "../../apptest/testdata/released", "commands.txt"
	today := released.Commands(func(path []string) string {
		var help strings.Builder
		if code := run(t.Context(), append(path, "--help"), strings.NewReader(""), &help, &help, nil); code != exitDone {
			t.Fatalf("%v --help ends with %d: %s", path, code, &help)
		}
		return help.String()
	})
	if *recordRelease != "" {
		if err := os.WriteFile(filepath.Join(recordings, *recordRelease, file), []byte(today.String()), 0o600); err != nil {
			t.Fatal(err)
		}
		return
	}
	breaks, err := released.Check(os.DirFS(recordings), file, func(string) (released.Facts, error) { return today, nil })
	if err != nil {
		t.Fatal(err)
	}
	for _, broken := range breaks {
		t.Error(broken)
	}
}
