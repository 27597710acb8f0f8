// Package apptest tests the real binary from outside: its processes, ports,
// files and signals, the documented examples, what clients of other systems
// ask (docs/compat.md), and what is left after kill -9.
//
// # Guarantees
//
// The binary is built once for each run of the tests. Every test has ports,
// folders and processes of its own and ends its processes by their numbers,
// also when it fails; then it shows what they printed.
//
// The test of a rolling upgrade builds the previous release, so it needs a clone with its history.
//
// The tests with real counterparts start Debian's Mosquitto, nginx and HAProxy on loopback.
//
// # Settings
//
//   - SELVEDGE_KILLS: rounds of the kill test, 5 unless set.
//   - SELVEDGE_PIPELINE_KILLS: rounds of the test that kills locations under pipelines, 3 unless set.
//   - SELVEDGE_FLEET: vehicles, positions of each and the time between them in the guide about a fleet, "40 25 200ms" unless set.
//   - SELVEDGE_TEST_ENGINE: a folder in which all locations cache the compiled JavaScript engine; a temporary one unless set.
//   - SELVEDGE_BINARY: a binary to test instead of building one.
//   - CI=true: data or a program that is missing is a failure, and TEST_SIZE=short does not shorten the write matrix.
//
// # What it does not test
//
// Speed, and faults that need virtual time: those are the business of bench
// and sim.
package apptest
