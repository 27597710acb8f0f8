// Package erasure is a location's part in moving and erasing data subjects. Package cluster/subject decides the steps and deletes the
// documents. This package connects it to the other regions, and purges what those commits leave behind: derived data, logs and files,
// in the region and in its parent.
//
// A purge reports a subject as done only when no file of this location has its data. Until then it says what it waits for, without user
// data, and can be repeated at any point. It reaches no former location, set or machine, so receipts name those.
package erasure
