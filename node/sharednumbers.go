package node

import (
	"fmt"

	"github.com/selvedge-db/selvedge/fabric"
)

// separateSharedNumbers gives each local fabric its own number, which is the prefix of its keys in the store.
// Earlier versions could give one number to two fabrics that arrived concurrently. The
// stored data belongs to one of them, and the location rejoins the others as a new member and copies them again.
func separateSharedNumbers(n *Node, regs []registration) error {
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
		if reg.Number, err = n.registry.nextNumber(); err != nil {
			return err
		}
		// Record an unfinished join, with a new request id (nonce). The join evicts this location's old replica id.
		if reg.Self != 0 {
			reg.Self, reg.Replaces = 0, reg.Self
		}
		reg.Joining, reg.Nonce = true, fmt.Sprintf("%016x", n.env.Rand.Uint64())
		if err := n.registry.set(*reg); err != nil {
			return err
		}
	}
	return nil
}
