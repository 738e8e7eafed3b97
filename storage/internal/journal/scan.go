package journal

// This file reads a journal back. A journal is a series of numbered files (Seq) that hold numbered groups, each a set
// of records that become durable together. Scan changes nothing, and Open also repairs the journal's end so that
// appends can continue.
//
// A scan stops at the first group that it cannot read, and must then decide why. If the group was never
// synced, a crash has torn it. It was never reported as durable, so the journal simply ends there. If it
// was synced, the journal is corrupt. Four things can prove that it was synced:
//   - The caller knows so from other files (From).
//   - The next file exists with a valid header, since a file is synced before the next one is created.
//   - A later group says so. Each group records the last one that was synced when it was written.
//   - The file is shorter than the synced size in its header sector.

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"

	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage/vfs"
)

// minWorkerBytes is the part of a file that justifies one goroutine to verify it.
const minWorkerBytes = 1 << 20

// From tells a scan where to start, and what the caller knows about the journal.
type From struct {
	// Seq is the first file to read. Zero selects the file with the newest group that replaced all earlier
	// ones (see Journal.Replace), or else the file with the journal's first group.
	Seq Seq
	// Durable is the number of a group known to be synced, along with all earlier ones. If Exact is
	// set, it is also known to be the last.
	Durable uint64
	Exact   bool
	// Begun is set if the first file is known to have been created, so that its absence is corruption even
	// if no group is known to be durable.
	Begun bool
	// Buffer, if set, receives each file in turn. A group's records are then valid only until its next use.
	Buffer *Buffer
}

// mayBeNew reports whether nothing proves that the journal, whose first scanned file is seq, was ever created.
func (from From) mayBeNew(seq Seq) bool { return seq == 1 && from.Durable == 0 && !from.Begun }

// End describes the end of a scanned journal.
type End struct {
	Seq     Seq    // the last file
	Pos     int64  // position of the next group
	Size    int64  // of the file
	Next    uint64 // number of the next group
	Torn    bool   // the remains of an incomplete group lie at or after Pos
	Suspect int64  // the bytes in [Suspect, Pos) are not known to be synced

	unsyncedTail   []byte // the bytes in [Suspect, Pos)
	syncedSize     int64  // according to the file's header sector
	incompleteFile Seq    // a file whose creation was interrupted, or 0
	oldFiles       []Seq  // the scanned files before the last one
	unneededFiles  []Seq  // the files before the first scanned one
}

// Scan calls f with every group of a journal in order, without changing any file. A group's records
// stay valid after f returns, unless from has a Buffer, but keep their whole file in memory. End.Seq is 0 for a journal
// without files. Corruption is reported as a *vfs.CorruptionError.
func Scan(fsys vfs.FS, dir string, from From, f func(Group) error) (End, error) {
	seqs, err := listFiles(fsys, dir)
	if err != nil {
		return End{}, err
	}
	// durableFile is a file whose creation is known to be durable. The caller takes from.Seq from a
	// checkpoint, which is written after that file was synced. The exception is the checkpoint of the first
	// start, which precedes the journal and names no durable group.
	durableFile := from.Seq
	if from.Durable == 0 {
		durableFile = 0
	}
	if from.Seq == 0 {
		if from.Seq, err = findStartFile(fsys, dir, seqs); err != nil {
			return End{}, err
		}
	}
	n, _ := slices.BinarySearch(seqs, from.Seq)
	end := End{unneededFiles: seqs[:n:n]}
	seqs = seqs[n:]
	// from.Seq is still 0 only if the directory has no files.
	if from.Seq == 0 {
		if from.Durable > 0 {
			return End{}, corruptionError(dir, 1, 0, fmt.Sprintf("journal is missing, though group %d was durable", from.Durable))
		}
		return end, nil
	}
	s := scanner{fs: fsys, dir: dir, from: from, emit: f, end: end, durableFile: durableFile}
	if len(seqs) == 0 {
		if len(end.unneededFiles) == 0 && from.mayBeNew(from.Seq) {
			return end, nil // the first file was never created
		}
		return End{}, corruptionError(dir, from.Seq, 0, "journal file is missing")
	}
	for i, seq := range seqs {
		// The files must be numbered consecutively from from.Seq.
		if want := from.Seq + Seq(i); seq != want {
			return End{}, corruptionError(dir, want, 0, "journal file is missing")
		}
		more, err := s.scanFile(seq, i == 0, i == len(seqs)-1)
		if err != nil {
			return End{}, err
		}
		if !more {
			break
		}
	}
	return s.end, nil
}

func corruptionError(dir string, seq Seq, pos int64, what string) error {
	return &vfs.CorruptionError{File: filePath(dir, seq), Pos: pos, What: what}
}

func listFiles(fsys vfs.FS, dir string) ([]Seq, error) {
	names, err := fsys.List(dir)
	if err != nil {
		return nil, fmt.Errorf("list %s: %w", dir, err)
	}
	var seqs []Seq
	for _, base := range names {
		if seq, ok := parseFileName(base); ok {
			seqs = append(seqs, seq)
		}
	}
	return seqs, nil
}

// findStartFile returns the newest file that holds the logical start of the journal: group 1, or a group
// that replaces all earlier ones. It returns 0 if there are no files.
func findStartFile(fsys vfs.FS, dir string, seqs []Seq) (Seq, error) {
	if len(seqs) == 0 {
		return 0, nil
	}
	for _, seq := range slices.Backward(seqs) {
		buf, err := readFile(fsys, filePath(dir, seq))
		if err != nil {
			return 0, err
		}
		got, first, ok := decodeFileHeader(buf)
		if !ok || got != seq {
			continue
		}
		if first == 1 {
			return seq, nil
		}
		if g, err := decodeGroup(buf[sectorSize:], seq); err == nil && g.Number == first && g.Reset {
			return seq, nil
		}
	}
	// No file holds the start. That is harmless only if the sole file is file 1 and has no valid header.
	if _, ok, _ := readHeader(fsys, dir, seqs[0]); !ok && len(seqs) == 1 && seqs[0] == 1 {
		return seqs[0], nil // the creation of the first file was interrupted
	}
	return 0, corruptionError(dir, seqs[0], 0, "no file holds the start of the journal")
}

// readHeader returns the number of a file's first group. ok is false if the header is invalid or
// belongs to another file.
func readHeader(fsys vfs.FS, dir string, seq Seq) (first uint64, ok bool, err error) {
	file, err := fsys.Open(filePath(dir, seq))
	if err != nil {
		return 0, false, err
	}
	defer file.Close()
	buf := make([]byte, sectorSize)
	n, err := file.ReadAt(buf, 0)
	if err != nil && err != io.EOF {
		return 0, false, err
	}
	got, first, ok := decodeFileHeader(buf[:n])
	return first, ok && got == seq, nil
}

// scanner is the state of one Scan. end is updated as it proceeds.
type scanner struct {
	fs   vfs.FS
	dir  string
	from From
	emit func(Group) error
	end  End

	durableFile Seq // a file that the caller knows to exist durably, or 0
}

// scanFile scans the groups of one file. isFirst and isLast give its place among the scanned files. It reports
// false if a crash interrupted the file's creation, in which case the journal ends in the previous file.
func (s *scanner) scanFile(seq Seq, isFirst, isLast bool) (more bool, err error) {
	buffer := s.from.Buffer
	if buffer == nil {
		buffer = new(Buffer)
	}
	buf, err := buffer.read(s.fs, filePath(s.dir, seq))
	if err != nil {
		return false, err
	}
	got, firstGroup, ok := decodeFileHeader(buf)
	if !ok || got != seq {
		// A bad header is corruption, unless a crash has interrupted the file's creation. That is possible
		// only in the last file, and only if it has no valid group. Nothing that the caller knows to be
		// durable may be missing either.
		nothingMissing := s.from.Durable < s.end.Next
		if isFirst {
			nothingMissing = s.from.mayBeNew(seq)
		}
		if isLast && !provesSynced(buf, seq, 0) && nothingMissing {
			s.end.incompleteFile = seq
			return false, nil
		}
		return false, corruptionError(s.dir, seq, 0, describeBadHeader(buf))
	}
	switch {
	case isFirst:
		s.end.Next = firstGroup
	case s.end.Next != firstGroup:
		return false, corruptionError(s.dir, seq, 0, fmt.Sprintf("file starts with group %d, want %d", firstGroup, s.end.Next))
	default:
		s.end.oldFiles = append(s.end.oldFiles, s.end.Seq)
	}
	durable := s.from.Durable
	if !isLast {
		// A file is created only after the previous one is synced, so the next header proves which
		// groups are durable. The caller's knowledge applies only to the last file.
		durable = 0
		next, ok, err := readHeader(s.fs, s.dir, seq+1)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return false, err
		}
		if ok {
			durable = next - 1
		}
	}
	return true, s.scanGroups(buf, seq, durable, isLast)
}

// scanGroups emits the consecutive valid groups in buf, the contents of the file seq, and sets s.end. durable
// is the last group known to be synced. An unreadable group is corruption if it was synced, and otherwise a
// torn write.
func (s *scanner) scanGroups(buf []byte, seq Seq, durable uint64, isLast bool) error {
	pos := int64(sectorSize)
	firstGroup := s.end.Next
	lastSynced := durable // the last group proven synced, also by the headers of later groups
	groups := s.decodeGroups(buf, seq)
	for _, g := range groups {
		lastSynced = max(lastSynced, g.Durable)
		if err := s.emit(g); err != nil {
			return err
		}
		s.end.Next++
		pos += g.Size
	}

	// If the scan has reached the group that the caller knows to be the last, any later bytes are
	// ignored.
	exact := s.from.Exact && s.end.Next == s.from.Durable+1
	if err := s.checkNextUnsynced(buf, seq, pos, durable, exact); err != nil {
		return err
	}
	if isLast && !exact {
		if err := checkSize(buf, s.dir, seq, pos); err != nil {
			return err
		}
	}

	// unsyncedPos is that of the first group that was readable but is not known to be synced. It may be
	// only in the page cache, so Open writes everything from there again.
	unsyncedPos := pos
	for _, g := range groups {
		if g.Number > lastSynced {
			unsyncedPos = g.Pos
			break
		}
	}
	// No group of this file is known to be synced, and no checkpoint names the file.
	if lastSynced < firstGroup && s.durableFile != seq {
		unsyncedPos = 0 // even the file's creation is not known to be durable
	}
	s.end.Seq = seq
	s.end.Pos = pos
	s.end.Size = int64(len(buf))
	s.end.syncedSize = decodeSyncedSize(buf)
	s.end.Suspect = unsyncedPos
	s.end.Torn = !exact && hasGroupRemains(buf, pos, seq)
	// The next file replaces buf, and the journal still ends here if that file is incomplete.
	s.end.unsyncedTail = slices.Clone(buf[unsyncedPos:pos])
	return s.checkUnsyncedTail(groups)
}

// decodeGroups returns the consecutive valid groups of a file. It verifies them in parallel.
func (s *scanner) decodeGroups(buf []byte, seq Seq) []Group {
	var starts []int64
	for pos := int64(sectorSize); ; {
		_, size, ok := groupSize(buf[pos:], seq)
		if !ok {
			break
		}
		starts = append(starts, pos)
		pos += size
	}
	groups := make([]Group, len(starts))
	_ = vfs.ForEach(s.fs, len(groups), len(buf)/minWorkerBytes, func(i int) error {
		g, err := decodeGroup(buf[starts[i]:], seq)
		if err != nil {
			return err // groups[i] stays zero
		}
		g.Pos = starts[i]
		groups[i] = g
		if b := s.from.Buffer; b != nil && b.Preview != nil {
			b.Preview(g)
		}
		return nil
	})
	for i, g := range groups {
		if g.Size == 0 || g.Number != s.end.Next+uint64(i) {
			return groups[:i]
		}
	}
	return groups
}

// checkUnsyncedTail verifies the copy of the groups that Open will write again. A mapped file may have changed since
// they were decoded, because the kernel may evict a page whose sync has failed.
func (s *scanner) checkUnsyncedTail(groups []Group) error {
	for _, g := range groups {
		if g.Pos < s.end.Suspect {
			continue
		}
		if _, err := decodeGroup(s.end.unsyncedTail[g.Pos-s.end.Suspect:], g.Seq); err != nil {
			return fmt.Errorf("%s: unsynced group %d changed while it was read", filePath(s.dir, g.Seq), g.Number)
		}
	}
	return nil
}

// checkNextUnsynced reports corruption if the group s.end.Next, which cannot be read at pos, was synced. The proof
// is either durable or, unless exact is set, the header of a later group.
func (s *scanner) checkNextUnsynced(buf []byte, seq Seq, pos int64, durable uint64, exact bool) error {
	if s.end.Next <= durable {
		return corruptionError(s.dir, seq, pos, fmt.Sprintf("group %d was durable and cannot be read", s.end.Next))
	}
	if !exact && provesSynced(buf[min(pos, int64(len(buf))):], seq, s.end.Next) {
		return corruptionError(s.dir, seq, pos, fmt.Sprintf("group %d was durable and cannot be read", s.end.Next))
	}
	return nil
}

// provesSynced reports whether a valid group in buf records that the group with the given number was synced
// before it was written. For number 0, any valid group does. The first sector of buf is skipped: it is the
// file's header or the start of the unreadable group.
func provesSynced(buf []byte, seq Seq, number uint64) bool {
	for pos := sectorSize; pos+groupHeaderSize <= len(buf); pos += sectorSize {
		if !startsGroup(buf[pos:], seq) {
			continue
		}
		if g, err := decodeGroup(buf[pos:], seq); err == nil && g.Durable >= number {
			return true
		}
	}
	return false
}

// hasGroupRemains reports whether any sector from pos on could be mistaken for a group of seq once
// new groups are written before it.
func hasGroupRemains(buf []byte, pos int64, seq Seq) bool {
	for at := pos; at+groupHeaderSize <= int64(len(buf)); at += sectorSize {
		if startsGroup(buf[at:], seq) {
			return true
		}
	}
	return false
}

// Open scans a journal like Scan, removes what a crash left incomplete, and syncs every group that
// it passed to f. If there are no files, it creates the file from.Seq, or 1.
func Open(fsys vfs.FS, dir string, cfg Config, from From, f func(Group) error) (*Journal, error) {
	end, err := Scan(fsys, dir, from, f)
	if err != nil {
		return nil, err
	}
	j := &Journal{fs: fsys, dir: dir, cfg: cfg, oldFiles: end.oldFiles}
	if end.incompleteFile != 0 {
		assert.Reached("journal: incomplete file removed")
		if err := fsys.Remove(filePath(dir, end.incompleteFile)); err != nil {
			return nil, fmt.Errorf("remove %s: %w", filePath(dir, end.incompleteFile), err)
		}
	}
	// The journal has no files.
	if end.Seq == 0 {
		j.seq = max(from.Seq, 1)
		j.pos, j.size = sectorSize, sectorSize
		j.nextGroup = max(end.Next, 1)
		j.durableGroup = j.nextGroup - 1
		j.file, err = j.create(j.seq, j.nextGroup)
		return j, err
	}

	if j.file, err = fsys.Open(filePath(dir, end.Seq)); err != nil {
		return nil, err
	}
	j.seq = end.Seq
	j.pos, j.size = end.Pos, end.Size
	j.syncedSize = end.syncedSize
	j.nextGroup = end.Next
	if err := j.repairEnd(end); err != nil {
		return nil, err
	}
	j.durableGroup = j.nextGroup - 1
	j.updateRoom()
	// Older files may be released only now that the groups that supersede them are durable.
	return j, j.collectSpares(end.unneededFiles)
}

// repairEnd makes the scanned groups of the last file durable, and removes the remains of a torn group.
func (j *Journal) repairEnd(end End) error {
	if len(end.unsyncedTail) > 0 {
		// These groups may exist only in the page cache, if the last process died before its sync
		// or that sync failed. Writing them again ensures that the next sync reaches the disk.
		assert.Reached("journal: unsynced tail rewritten")
		if _, err := j.file.WriteAt(end.unsyncedTail, end.Suspect); err != nil {
			return fmt.Errorf("rewrite %s: %w", filePath(j.dir, j.seq), err)
		}
	}
	if end.Torn {
		assert.Reached("journal: torn tail truncated")
	}
	// Truncating also lowers the size recorded in the header, which a file that has lost preallocated space
	// needs. It must follow the rewrite, which may restore the old header.
	if end.Torn || j.size < j.syncedSize {
		if err := j.truncate(); err != nil {
			return fmt.Errorf("truncate %s: %w", filePath(j.dir, j.seq), err)
		}
	}
	if end.Torn || len(end.unsyncedTail) > 0 {
		if err := j.file.Sync(); err != nil {
			return fmt.Errorf("sync %s: %w", filePath(j.dir, j.seq), err)
		}
	}
	// If not even the header is known to be synced, the file's directory entry may not be durable either.
	if end.Suspect == 0 {
		if err := j.fs.SyncDir(j.dir); err != nil {
			return fmt.Errorf("sync %s: %w", j.dir, err)
		}
	}
	return nil
}

// collectSpares keeps some obsolete files for reuse, and removes the others. It never keeps an
// unreadable file, or one whose header has another number: a crash interrupted its rename, so it
// may exist under two names.
func (j *Journal) collectSpares(unneeded []Seq) error {
	for _, seq := range unneeded {
		if _, ok, err := readHeader(j.fs, j.dir, seq); err == nil && ok && len(j.spares) < j.cfg.Spares {
			j.spares = append(j.spares, seq)
			continue
		}
		if err := j.fs.Remove(filePath(j.dir, seq)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("remove %s: %w", filePath(j.dir, seq), err)
		}
	}
	if j.cfg.Spares == 0 && len(unneeded) > 0 {
		return j.fs.SyncDir(j.dir)
	}
	return nil
}

// DecodeFile calls f with each group in the bytes of a file, up to the first invalid one. It
// returns the file's number and that of its first group.
func DecodeFile(b []byte, f func(Group) error) (seq Seq, first uint64, err error) {
	seq, first, ok := decodeFileHeader(b)
	if !ok {
		return 0, 0, errors.New("no journal file header")
	}
	pos, want := int64(sectorSize), first
	for pos < int64(len(b)) {
		g, err := decodeGroup(b[pos:], seq)
		if err != nil || g.Number != want {
			break
		}
		g.Pos = pos
		if err := f(g); err != nil {
			return seq, first, err
		}
		pos += g.Size
		want++
	}
	return seq, first, nil
}
