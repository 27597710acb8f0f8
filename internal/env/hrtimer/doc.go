// Package hrtimer makes the runtime's timers punctual. On Linux an idle Go process waits for its timers in whole milliseconds, so they
// fire up to a millisecond late. A high-resolution timer of the kernel ends that wait on time.
package hrtimer
