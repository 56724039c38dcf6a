package znode

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"hash/crc64"
	"io"
	"math"
	"unsafe"

	"understudy/internal/coordination/jute"
)

// Restore reads and checks a snapshot that WriteTo has written. It reads no more bytes than those
// from r.
func Restore(r io.Reader) (*Machine, error) {
	blocks := &blockReader{r: r}
	if err := blocks.readHeader(); err != nil {
		return nil, err
	}
	restorer := restorer{m: newMachine(), in: snapshotReader{r: blocks}}
	restorer.m.entryVersion = blocks.version
	restorer.restore()
	if blocks.err != nil && blocks.err != io.EOF { //nolint:errorlint // an error of damage may wrap io.EOF, and the end is io.EOF itself
		return nil, blocks.err
	}
	if err := restorer.in.err; err != nil {
		return nil, err
	}
	if err := blocks.readEnd(); err != nil {
		return nil, err
	}
	if err := restorer.m.attached(); err != nil {
		return nil, damaged("%w", err)
	}
	return restorer.m, nil
}

// blockReader returns the contents of the blocks, after it has checked each.
type blockReader struct {
	r        io.Reader
	version  byte   // of the snapshot
	content  []byte // the rest of the present block
	buf      []byte
	checksum uint64
	err      error // io.EOF after the end mark
}

func (b *blockReader) readHeader() error {
	header := make([]byte, len(snapshotMagic)+4)
	if _, err := io.ReadFull(b.r, header); err != nil {
		return damaged("its header cannot be read: %w", err)
	}
	if string(header[:len(snapshotMagic)]) != snapshotMagic {
		return damaged("it begins with %q", header[:len(snapshotMagic)])
	}
	version := binary.BigEndian.Uint32(header[len(snapshotMagic):])
	if version < batchVersionPlain || version > BatchVersion {
		return fmt.Errorf("%w: %d, this program reads up to %d", ErrSnapshotVersion, version, BatchVersion)
	}
	b.version = byte(version)
	return nil
}

// Read implements io.Reader.
func (b *blockReader) Read(p []byte) (int, error) {
	for len(b.content) == 0 {
		if b.err == nil {
			b.err = b.next()
		}
		if b.err != nil {
			return 0, b.err
		}
	}
	n := copy(p, b.content)
	b.content = b.content[n:]
	return n, nil
}

// ReadByte implements io.ByteReader.
func (b *blockReader) ReadByte() (byte, error) {
	var one [1]byte
	_, err := b.Read(one[:])
	return one[0], err
}

func (b *blockReader) next() error {
	var header [8]byte
	if _, err := io.ReadFull(b.r, header[:]); err != nil {
		return damaged("a block's header cannot be read: %w", err)
	}
	size := binary.BigEndian.Uint32(header[:])
	if size == 0 {
		return b.end(header)
	}
	if size > blockBytesMax {
		return damaged("a block of %d bytes is announced", size)
	}
	if b.buf == nil {
		b.buf = make([]byte, blockBytesMax)
	}
	b.content = b.buf[:size]
	if _, err := io.ReadFull(b.r, b.content); err != nil {
		b.content = nil
		return damaged("a block cannot be read: %w", err)
	}
	if crc32.Checksum(b.content, blockTable) != binary.BigEndian.Uint32(header[4:]) {
		b.content = nil
		return damaged("a block's checksum is wrong")
	}
	b.checksum = crc64.Update(b.checksum, checksumTable, b.content)
	return nil
}

func (b *blockReader) end(header [8]byte) error {
	var rest [4]byte
	if _, err := io.ReadFull(b.r, rest[:]); err != nil {
		return damaged("its end cannot be read: %w", err)
	}
	if binary.BigEndian.Uint64(append(header[4:], rest[:]...)) != b.checksum {
		return damaged("its checksum is wrong")
	}
	return io.EOF
}

// readEnd checks that the contents end after the last node.
func (b *blockReader) readEnd() error {
	switch _, err := b.ReadByte(); {
	case err == nil:
		return damaged("something follows the last node")
	case err != io.EOF: //nolint:errorlint // as in Restore
		return err
	}
	return nil
}

// snapshotReader decodes numbers and bytes of the contents. Its first error stays.
type snapshotReader struct {
	r   *blockReader
	err error
}

func (r *snapshotReader) fail(err error) {
	if r.err == nil {
		r.err = err
	}
}

func (r *snapshotReader) uvarint() uint64 {
	if r.err != nil {
		return 0
	}
	if v, size := binary.Uvarint(r.r.content); size > 0 {
		r.r.content = r.r.content[size:]
		return v
	}
	v, err := binary.ReadUvarint(r.r) // it continues in the next block
	if err != nil {
		r.fail(damaged("a number cannot be read: %w", err))
		return 0
	}
	return v
}

func (r *snapshotReader) varint() int64 { return unzigzag(r.uvarint()) }

func (r *snapshotReader) varint32() int32 {
	v := r.varint()
	if int64(int32(v)) != v {
		r.fail(damaged("number %d does not fit 32 bits", v))
		return 0
	}
	return int32(v)
}

// positive32 reads an unsigned number that must fit an int32.
func (r *snapshotReader) positive32() int32 {
	v := r.uvarint()
	if v > math.MaxInt32 {
		r.fail(damaged("number %d does not fit 31 bits", v))
		return 0
	}
	return int32(v)
}

// counter reads a number of created children. One from ZooKeeper 3.4 can have wrapped around, and is stored with its
// sign extended to 64 bits.
func (r *snapshotReader) counter() int32 {
	v := int64(r.uvarint())
	if v != int64(int32(v)) {
		r.fail(damaged("counter %d does not fit 32 bits", v))
	}
	return int32(v)
}

func (r *snapshotReader) zxid() jute.Zxid {
	v := r.uvarint()
	if v > math.MaxInt64 {
		r.fail(damaged("zxid %#x does not fit 63 bits", v))
		return 0
	}
	return jute.Zxid(v)
}

func (r *snapshotReader) fixed(dst []byte) {
	for len(dst) > 0 && r.err == nil {
		n, err := r.r.Read(dst)
		if dst = dst[n:]; err != nil {
			r.fail(damaged("it ends early: %w", err))
		}
	}
}

func (r *snapshotReader) byte() byte {
	var b [1]byte
	r.fixed(b[:])
	return b[0]
}

// bytes reads a length and appends that many bytes to dst. It allocates in steps, so that an
// announced length costs no memory.
func (r *snapshotReader) bytes(dst []byte) []byte {
	for size := r.uvarint(); size > 0 && r.err == nil; {
		step := int(min(size, blockBytesMax))
		at := len(dst)
		dst = append(dst, make([]byte, step)...)
		r.fixed(dst[at:])
		size -= uint64(step)
	}
	return dst
}

// restorer builds a machine from the contents of a snapshot.
type restorer struct {
	m    *Machine
	in   snapshotReader
	acls []aclID // by number, from 1
	open []openParent
	name []byte
	data []byte
}

// openParent is an ancestor of the present node, with the number of its children that are still to
// come.
type openParent struct {
	id       nodeID
	left     int32
	pathSize int
}

func (r *restorer) restore() {
	r.m.raftTerm = r.in.uvarint()
	r.m.lastZxid = r.in.zxid()
	for count := r.in.uvarint(); count > 0 && r.in.err == nil; count-- {
		member := MemberID(r.in.uvarint())
		r.m.origins[member] = origin{incarnation: r.in.uvarint(), next: r.in.uvarint()}
	}
	for count := r.in.uvarint(); count > 0 && r.in.err == nil; count-- {
		r.restoreSession()
	}
	r.restoreRoot()
	for r.in.err == nil && len(r.open) > 0 {
		top := &r.open[len(r.open)-1]
		if top.left == 0 {
			r.open = r.open[:len(r.open)-1]
			continue
		}
		top.left--
		r.restoreNode(top.id, top.pathSize)
	}
}

func (r *restorer) restoreSession() {
	var id [8]byte
	r.in.fixed(id[:])
	s := &session{
		id: jute.SessionID(binary.BigEndian.Uint64(id[:])), timeoutMs: r.in.varint32(), graceMs: r.in.varint32(),
		password: r.in.bytes(nil), owner: MemberID(r.in.uvarint()), generation: r.in.uvarint(),
		lost: r.in.byte() != 0, lostAtMs: r.in.varint(),
	}
	if r.m.sessions.get(s.id) != nil {
		r.in.fail(damaged("session %#x is there twice", s.id))
	}
	if r.in.err == nil {
		r.m.sessions.put(s)
	}
}

// restoreRoot reads the root, which a new tree has already.
func (r *restorer) restoreRoot() {
	n, children := r.readNode()
	if r.in.err != nil {
		return
	}
	if n.name != "" || n.flags&flagParent == 0 || n.owner != 0 {
		r.in.fail(damaged("its first node is not a root"))
		return
	}
	r.m.tree.update(rootID, &n)
	r.m.tree.size += int64(len(n.data))
	r.open = append(r.open, openParent{rootID, children, 0})
}

func (r *restorer) restoreNode(parent nodeID, parentPathSize int) {
	n, children := r.readNode()
	if r.in.err != nil {
		return
	}
	id, pathSize, err := r.m.attach(parent, parentPathSize, &n, children > 0)
	if err != nil {
		r.in.fail(damaged("%w", err))
		return
	}
	if children > 0 {
		r.open = append(r.open, openParent{id, children, pathSize})
	}
}

// readNode reads a node without its links, and the number of its children. Its name and data are
// valid until the next call.
func (r *restorer) readNode() (n node, children int32) {
	in := &r.in
	r.name = in.bytes(r.name[:0])
	n.name = unsafe.String(unsafe.SliceData(r.name), len(r.name))
	n.flags = in.byte()
	if n.flags&^(flagParent|flagACL|flagChanged|flagEphemeral|flagNullData|flagContainer|flagTTL) != 0 {
		in.fail(damaged("a node has unknown flags %#x", n.flags))
	}
	if n.flags&flagParent != 0 {
		children, n.counter, n.pzxid = in.positive32(), in.counter(), in.zxid()
	}
	if n.flags&flagACL != 0 {
		n.acl = r.readACL()
	}
	n.czxid, n.ctime = in.zxid(), in.varint()
	if n.flags&flagChanged != 0 {
		n.version, n.mzxid, n.mtime, n.aversion = in.varint32(), in.zxid(), in.varint(), in.varint32()
	}
	if n.flags&flagEphemeral != 0 {
		var owner [8]byte
		in.fixed(owner[:])
		n.owner = jute.SessionID(binary.LittleEndian.Uint64(owner[:]))
		if n.owner == 0 {
			in.fail(damaged("an ephemeral node has no owner"))
		}
	}
	if n.flags&flagTTL != 0 {
		if n.ttlMs = int64(in.uvarint()); n.ttlMs <= 0 || n.ttlMs > jute.TTLMsMax {
			in.fail(damaged("a node has the time to live %d", n.ttlMs))
		}
	}
	if n.flags&flagNullData == 0 {
		if r.data = in.bytes(r.data[:0]); r.data == nil {
			r.data = []byte{}
		}
		n.data = r.data
	}
	return n, children
}

// readACL reads the number of a list, and the first time also the list. It counts the use.
func (r *restorer) readACL() aclID {
	number := r.in.uvarint()
	switch {
	case r.in.err != nil:
		return 0
	case number >= 1 && number <= uint64(len(r.acls)):
		id := r.acls[number-1]
		r.m.acls.uses[id]++
		return id
	case number != uint64(len(r.acls))+1:
		r.in.fail(damaged("list of ACLs %d comes after %d", number, len(r.acls)))
		return 0
	}
	var list []jute.ACL
	for count := r.in.uvarint(); count > 0 && r.in.err == nil; count-- {
		list = append(list, jute.ACL{
			Perms: r.in.varint32(), ID: jute.ID{Scheme: string(r.in.bytes(nil)), ID: string(r.in.bytes(nil))},
		})
	}
	if r.in.err != nil {
		return 0
	}
	id := r.m.acls.acquire(list)
	if id == openACL || r.m.acls.uses[id] > 1 {
		r.in.fail(damaged("list of ACLs %d is one of those before", number))
	}
	r.acls = append(r.acls, id)
	return id
}
