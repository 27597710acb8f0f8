// Package encrypted wraps a file system and encrypts the files that it stores there.
//
// # Keys
//
// There are three layers of keys, so that a key can be rotated without rewriting the files:
//
//   - the keys of the location, which the operator keeps (Keys), seal
//   - the data keys of a folder, in its file SELVEDGE-KEYS (Ring), which seal
//   - one key for each file, in the 96 bytes before its content.
//
// To seal is to encrypt and authenticate. Files can form groups (FS.SetGrouping), such as the tables of one fabric. Each group has its own
// data key, so that Ring.Forget can make one group unreadable.
//
// When the location's current key changes, SELVEDGE-KEYS is rewritten and new files get new data keys. Files with old
// data keys disappear over time, or immediately through Rewrite. A data key that no file needs is dropped from the
// ring, which makes any remains of such files on the disk unreadable.
//
// # No nonce repeats under one key
//
//   - The content of a file is encrypted with AES-256 in counter mode under the file's own key, 256 random bits that are
//     made with the file. The counter is the number of the 16-byte block, so each value is used for one block of that file.
//     No block is encrypted twice with different content: a file is written once, from its beginning to its end. WriteAt and
//     writing to a file that exists are refused, a file that is reused is a new one, and after a failed write the file takes
//     no more.
//   - The file's key is sealed with AES-256-GCM and a nonce of zeros, under a key of its own: HKDF-SHA256 of the data key
//     with 224 random bits as salt, which seals nothing else.
//   - A data key is sealed under the location's key with AES-256-GCM and 96 random bits as nonce. That happens once for each
//     data key and change of keys, far below the 2^32 times for which random nonces are safe.
//
// # Limits
//
// The headers and the ring are authenticated, but the content of files is not. In counter mode an attacker who can write to the
// disk can flip bits, and checksums detect only accidents. Names, sizes and times of files are visible. Plain files are read as
// they are, so that a folder can be encrypted gradually.
package encrypted
