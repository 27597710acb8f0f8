package node

// StartMachineOn starts a machine with a given clock, network and disk.
var StartMachineOn = startMachineOn
