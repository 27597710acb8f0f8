package operation

// Machine specifies where an operation runs in a location of several machines.
type Machine uint8

// The machines on which an operation can run.
const (
	// OnOwner is the default without Spec.Data: the machine that owns the location. It has read replicas (followed copies)
	// of the fabrics that it has delegated to other machines.
	OnOwner Machine = iota
	// OnOwnerRecalling runs on the owner and may take a fabric back from the machine to which it was delegated. Moving a fabric
	// must therefore not wait for such an operation.
	OnOwnerRecalling
	// OnFabricMachine is the default with Data: the machine that runs the fabric.
	OnFabricMachine
	// OnAnyMachine reads one collection and keeps no state, so a read replica can usually answer it.
	OnAnyMachine
	// OnAnyMachineIfShort is a query. A machine may try it on a read replica, and forwards it to the fabric's machine if that fails.
	OnAnyMachineIfShort
)

func machineOf(s *Spec) Machine {
	switch s.ID {
	case "getDocument", "headDocument", "readDocuments", "countDocuments", "listEdges", "getVertex", "getEdge",
		"getValue", "headValue", "getValues", "countKeyValues", "listKeysOfValues":
		return OnAnyMachine
	case "runQuery", "runWorker":
		return OnAnyMachineIfShort
	case "getDigest": // it pauses commits to pair a snapshot with the replication watermark
		return OnFabricMachine
	case "applyApplication": // it writes the fabric, and its roles in the system fabric
		return OnOwnerRecalling
	case "createFabric", "dropFabric", "setFabricLocations", "setAnchor", "evictLocation", "leaveFabric":
		return OnOwnerRecalling
	}
	if s.Data {
		return OnFabricMachine
	}
	return OnOwner
}
