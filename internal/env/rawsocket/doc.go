// Package rawsocket makes short reads and writes on TCP connections without announcing the system call to Go's scheduler.
//
// The scheduler takes the processor away from a thread whose call lasts over 20 µs, wakes another thread for it, and then keeps checking
// every 20 µs. Sending a reply often takes that long, but never blocks, so on a busy server these handoffs only cost time.
//
// A wrapped connection has the deadlines and errors of package net, and waits in the runtime's poller as usual.
package rawsocket
