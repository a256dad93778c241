// Package journal makes the small writes of many logs durable with one sync.
//
// A broker has hundreds of logs, and most writes to them are small. A sync costs the same for one log as for all, so
// syncing each log by itself is what such a broker would wait for. FS is a vfs.FS between the logs and their files.
// When a caller asks for a small change to be durable, FS puts a copy of that change into its journal, one file for all
// logs. Whoever waits at the same time shares one write and one fdatasync. The files are synced later, before the
// journal's space is used again (settle.go), and the journal's size follows the load (size.go). A large write is not
// copied: its own file is synced at once, as without a journal (admit.go).
//
// The files that FS opens for writing are of type vfs.JournaledFile. Their WriteBehind puts a small append into the
// journal's next commit and into a buffer, from which many appends reach the file in one write. behind.go has the
// invariants. All other changes go to the files as asked.
//
// Where the system cannot sync all files with one reliable call (vfs.PerFileTree), FS syncs each file and directory
// that the journal has records of.
//
// # After a crash
//
// A crash includes the death of the process alone, after which buffered appends are only in the journal. Open repeats
// the changes that are in the journal. Then everything that was durable by the contract of vfs.FS is in the files. So
// nobody may read the files before that, and a log's recovery needs to know nothing of the journal.
// View repeats the same changes in memory, for readers that must leave the disk as it is.
//
// A record of the journal may describe a file that has changed since. Five rules keep such a record from doing harm:
//
//   - A change that could not be told from older content (a file takes another's name, becomes shorter, or a tree is
//     removed) is durable in the journal before it happens in the file system.
//   - Before a write that a record would undo, the file is synced, and a new record says that the older ones are void.
//     Logs append, so this is rare.
//   - The same happens when a file that is in the journal as a whole gets a write that is too large for the journal.
//   - A removal that is in the journal is durable in the files before a directory gets the old name.
//   - Only the newest record that has a file as a whole counts, with those that follow it. A file that begins with that
//     content is the same file, and is left as it is. So the death of the process alone, which leaves newer unsynced
//     content in the files, loses none of it.
//
// # What differs from a plain file system
//
//   - The content of a new file becomes durable together with its name: when it is renamed, or its directory synced.
//   - What is in a new file when it is renamed must not be how an earlier file of that name began. A crash may bring
//     the earlier one back, which would then be taken for the new one, grown. The files of logs have random numbers or
//     checksums in them.
//   - One goroutine at a time changes a file, as a log does. Others may sync it meanwhile.
//   - A failed write or sync of the journal, or a failed sync of all files, is final for everything on it. So is a
//     buffer that cannot be written by the time the journal is full.
package journal
