// Package editiontest tests editions through real locations. It has only tests.
package editiontest
