package pebble

import (
	"strings"

	"github.com/selvedge-db/selvedge/internal/env/disk"
)

// removeOrphanedMarkers cleans up after a crash during the creation of a store. Pebble names the first manifest in a marker file
// before both are durable, so a crash may leave only the marker. Such a store holds no data. A folder with tables or logs is not
// changed, because there a missing manifest is damage.
func removeOrphanedMarkers(f disk.FS, dir string) error {
	names, err := f.List(dir)
	if err != nil {
		return err
	}
	var markers []string
	for _, name := range names {
		switch {
		case strings.HasPrefix(name, "MANIFEST-"), strings.HasSuffix(name, ".sst"), strings.HasSuffix(name, ".log"):
			return nil
		case strings.HasPrefix(name, "marker."):
			markers = append(markers, name)
		}
	}
	for _, name := range markers {
		if err := f.Remove(f.PathJoin(dir, name)); err != nil {
			return err
		}
	}
	return nil
}
