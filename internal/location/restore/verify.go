package restore

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/selvedge-db/selvedge/internal/env/disk"
	"github.com/selvedge-db/selvedge/internal/location/datafolder"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/kv/pebble"
)

// Verify checks every file of a backup, or of the data folder of a stopped location. It
// changes nothing. progress, if set, receives the bytes checked so far.
func Verify(ctx context.Context, folder string, e datafolder.Encryption, progress func(done, total int64)) (pebble.Report, error) {
	if sets, err := setsOfFolder(folder); err != nil {
		return pebble.Report{}, err
	} else if sets != nil {
		return verifySets(ctx, folder, sets, e, progress)
	}
	exists, err := disk.Exists(disk.Real(), filepath.Join(folder, pebble.FormatFile))
	if err == nil && !exists {
		err = fmt.Errorf("%s is neither a backup nor a data folder of a location: it holds no %s", folder, pebble.FormatFile)
	}
	if err != nil {
		return pebble.Report{}, err
	}
	keys, err := e.Keys()
	if err != nil {
		return pebble.Report{}, err
	}
	report, err := pebble.Verify(ctx, folder, pebble.Options{Keys: keys}, progress)
	if errors.Is(err, kv.ErrLocked) {
		return report, fmt.Errorf("a location runs on %s, and checks its tables by itself: stop it, or make a backup, which is verified: %w", folder, kv.ErrLocked)
	}
	return report, datafolder.AdviseOnKey(err)
}
