// Package failovertest tests fabrics that evict a silent location by themselves, with locations that run in the test's process.
package failovertest
