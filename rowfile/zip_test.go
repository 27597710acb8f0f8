package rowfile_test

import (
	"testing"

	"github.com/selvedge-db/selvedge/rowfile"
)

func TestZipReadsTheOnlyFileBesideDescriptions(t *testing.T) {
	t.Parallel()
	archive := zipped("README.txt", "x", "LICENSE", "x", "logs/app.log", `{"n":1}`)
	readAsFile("", archive, rowfile.Options{}).wantRows(t, "a log", `1 {"n":1}`)
}
