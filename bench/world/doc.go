// Package world runs one shop in five cities against any database, over emulated links, and audits the result.
//
// It knows no database. The program in bench/peers/testdata/world starts the servers and implements Shop for each, so that
// their drivers stay out of this module. docs/benchmarks.md describes the workload and the figures.
package world
