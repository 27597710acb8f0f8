package node

import (
	"fmt"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/location/registry"
)

// separateSharedNumbers repairs a store in which several fabrics have the same number, the prefix of their keys. Earlier versions
// could assign one number twice when two fabrics were added to this location concurrently. regs has the stored record of each fabric.
//
// The fabric whose ID is stored under the prefix keeps it. Each of the others gets a new, empty prefix and is marked as joining, so
// that this location later enters its replica set as a new replica, and copies its data from the other locations.
func separateSharedNumbers(n *Node, regs []registry.Registration) error {
	sharing := map[uint32]int{}
	for _, reg := range regs {
		sharing[reg.Number]++
	}
	for i := range regs {
		reg := &regs[i]
		if sharing[reg.Number] == 1 || n.db.ReadOnly() != nil {
			continue
		}
		core, err := fabric.OpenCore(n.db, fabric.Options{Number: reg.Number, Random: n.env.Rand.Uint64})
		if err != nil {
			return err
		}
		if core.Members().Fabric() == reg.ID { // the stored data is this fabric's
			continue
		}
		n.log.Error("the data of a fabric was mixed up with that of another one here, by an earlier version: it is copied from the other locations again", "fabric", reg.ID)
		if reg.Number, err = n.registry.NextNumber(); err != nil {
			return err
		}
		// Self is this location's replica id, and Replaces asks the join to remove that old replica. Nonce identifies the join request.
		if reg.Self != 0 {
			reg.Self, reg.Replaces = 0, reg.Self
		}
		reg.Joining, reg.Nonce = true, fmt.Sprintf("%016x", n.env.Rand.Uint64())
		if err := n.registry.Set(*reg); err != nil {
			return err
		}
	}
	return nil
}
