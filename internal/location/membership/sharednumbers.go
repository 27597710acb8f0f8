package membership

import (
	"fmt"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/location/registry"
)

// SeparateSharedNumbers repairs a store in which several fabrics have the same number, the prefix of their keys. Earlier versions
// could assign one number twice when two fabrics were added to this location concurrently. regs has the stored record of each fabric.
//
// The fabric whose ID is stored under the prefix keeps it. Each of the others gets a new, empty prefix and is marked as joining, so
// that this location later enters its replica set as a new replica, and copies its data from the other locations.
func (s *Service) SeparateSharedNumbers(regs []registry.Registration) error {
	sharing := map[uint32]int{}
	for _, reg := range regs {
		sharing[reg.Number]++
	}
	for i := range regs {
		reg := &regs[i]
		if sharing[reg.Number] == 1 || s.Disk.ReadOnly() != nil {
			continue
		}
		core, err := fabric.OpenCore(s.Registry.DB, fabric.Options{Number: reg.Number, Random: s.Env.Rand.Uint64})
		if err != nil {
			return err
		}
		if core.Members().Fabric() == reg.ID { // the stored data is this fabric's
			continue
		}
		s.Log.Error("the data of a fabric was mixed up with that of another one here, by an earlier version: it is copied from the other locations again", "fabric", reg.ID)
		if reg.Number, err = s.Registry.NextNumber(); err != nil {
			return err
		}
		// Self is this location's replica id, and Replaces asks the join to remove that old replica. Nonce identifies the join request.
		if reg.Self != 0 {
			reg.Self, reg.Replaces = 0, reg.Self
		}
		reg.Joining, reg.Nonce = true, fmt.Sprintf("%016x", s.Env.Rand.Uint64())
		if err := s.Registry.Set(*reg); err != nil {
			return err
		}
	}
	return nil
}
