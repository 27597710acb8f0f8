// Package clocktest tests whole locations of which one has a wrong clock. They run in the test's process, in virtual time.
package clocktest
