package pebble

import (
	"errors"
	"fmt"
	"io/fs"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/internal/env/disk"
	"github.com/selvedge-db/selvedge/store/kv"
)

// The ladder of formats of a store's directory. A new step is added below and
// FormatVersion is raised; older steps stay readable.
//
//	1  Pebble, newest format of v2.1
//	2  entries of indexes have a version per type, which programs of before do not look at
//	3  records of documents have counters with bounds, sealed fields and a mark of documents that references keep
//	4  as 3, and files may be encrypted (package encrypted); only stores that have a key are of it
//	5  as 3, with the cells of state tables and log records of version 3
//	6  as 5, and files may be encrypted
const (
	FormatVersion         = 5
	encryptedVersion      = 6
	firstEncryptedVersion = 4
)

// FormatFile is the name of the file of each store that holds the version as decimal text and a line end.
const FormatFile = "SELVEDGE-FORMAT"

// checkpointSign precedes the version in the FormatFile of a checkpoint that was never opened, and says that CleanFile must exist. A file of its
// own could be lost together with CleanFile. Earlier versions read the sign as part of the number, so they open the checkpoint.
const checkpointSign = "+"

// readFormat gives the version of a directory's store, 0 where there is none yet. It refuses a directory that a newer
// version wrote, and one that holds tables but no version: that is not ours.
func readFormat(f disk.FS, dir string) (version int, err error) {
	name := f.PathJoin(dir, FormatFile)
	exists, err := disk.Exists(f, name)
	if err != nil {
		return 0, err
	}
	if !exists {
		return 0, unclaimed(f, dir)
	}
	text, err := disk.ReadFile(f, name, 64)
	if err != nil {
		return 0, err
	}
	version, err = strconv.Atoi(strings.TrimSuffix(string(text), "\n"))
	if err != nil || version < 1 {
		return 0, fmt.Errorf("%w: %s holds %q, want a format version from 1 to %d", kv.ErrCorrupt, name, text, encryptedVersion)
	}
	if version > encryptedVersion {
		return 0, fmt.Errorf("%w: %s says %d, this version reads up to %d; use the newer Selvedge", kv.ErrFormat, name, version, encryptedVersion)
	}
	return version, nil
}

// unclaimed refuses a directory with somebody else's database.
func unclaimed(f disk.FS, dir string) error {
	names, err := f.List(dir)
	if err != nil {
		return err
	}
	for _, n := range names {
		if strings.HasPrefix(n, "MANIFEST-") || strings.HasPrefix(n, "marker.") {
			return fmt.Errorf("%w: %s holds a database (%s) but no %s; it was not written by Selvedge or lost that file",
				kv.ErrCorrupt, dir, n, FormatFile)
		}
	}
	return nil
}

func writeFormat(f disk.FS, dir string, version int) error {
	return disk.WriteAtomic(f, f.PathJoin(dir, FormatFile), []byte(strconv.Itoa(version)+"\n"))
}

func writeCheckpointFormat(f disk.FS, dir string, version int) error {
	return disk.WriteAtomic(f, f.PathJoin(dir, FormatFile), []byte(checkpointSign+strconv.Itoa(version)+"\n"))
}

// isCheckpoint reports whether the FormatFile of a directory has checkpointSign.
func isCheckpoint(f disk.FS, dir string) (bool, error) {
	text, err := disk.ReadFile(f, f.PathJoin(dir, FormatFile), 64)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return strings.HasPrefix(string(text), checkpointSign), err
}

// removeCheckpointSign turns a checkpoint into a store that may lack CleanFile.
func removeCheckpointSign(f disk.FS, dir string) error {
	if is, err := isCheckpoint(f, dir); err != nil || !is {
		return err
	}
	version, err := readFormat(f, dir)
	if err != nil {
		return err
	}
	return writeFormat(f, dir, version)
}
