package disk

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"os"
)

// checkDatabase verifies the structure of a whole bbolt database, which must contain the given
// buckets. bbolt has its own check, but some kinds of damaged pages make that check crash the
// process.
func checkDatabase(path string, buckets ...string) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return err
	}
	b := boltFile{file: file, size: uint64(info.Size()), seen: make(map[uint64]bool), buckets: make(map[string]bool)}
	if err := b.check(); err != nil {
		return err
	}
	for _, name := range buckets {
		if !b.buckets[name] {
			return fmt.Errorf("bucket %q is missing", name)
		}
	}
	return nil
}

// A bbolt database is a file of pages. Numbers are in the machine's byte order, which this code
// assumes to be little-endian. The layout gives the size of each field in bytes:
//
//	page     id 8 · flags 2 · count 2 · overflow 4 · items … · their keys and values
//	meta     (pages 0 and 1 alternate) magic 4 · version 4 · page size 4 · flags 4 ·
//	         root page 8 · sequence 8 · free list 8 · pages 8 · transaction 8 · FNV-1a 8
//	branch   each item: position 4 · key size 4 · page 8
//	leaf     each item: flags 4 · position 4 · key size 4 · value size 4
//	bucket   (value of a leaf item with flag 1) root page 8 · sequence 8 · if the root
//	         page is 0, an inline page
//
// A position is relative to the start of its item. Only the meta pages have a checksum. The log
// entries get their checksums from checksumLog.
const (
	boltMinPages   = 4 // number of pages in a new, empty database
	boltHeaderSize = 16
	boltItemSize   = 16
	boltMetaSize   = 64
	boltMagic      = 0xED0CDAED
	boltBranch     = 1
	boltLeaf       = 2
	boltBucketItem = 1
)

// boltPageSize returns the page size of a database, which is the page size of the machine that
// created it. It returns 0 if the first page is invalid; checkDatabase reports the cause.
func boltPageSize(path string) int64 {
	file, err := os.Open(path)
	if err != nil {
		return 0
	}
	defer file.Close()
	meta := make([]byte, boltMetaSize)
	if _, err := file.ReadAt(meta, boltHeaderSize); err != nil || uint32At(meta) != boltMagic {
		return 0
	}
	return int64(uint32At(meta[8:]))
}

// boltFile holds the state of a check of one database file.
type boltFile struct {
	file     io.ReaderAt
	size     uint64
	pageSize uint64
	pages    uint64          // number of pages in use; all higher page IDs are invalid
	seen     map[uint64]bool // IDs of the pages visited so far
	buckets  map[string]bool // names of the buckets found so far
}

func (b *boltFile) check() error {
	root, last := uint64(0), uint64(0)
	for id := range uint64(2) {
		// bbolt accepts a file with only one intact meta page. It assumes that a crash interrupted
		// the write of the other meta page, which loses only an unacknowledged transaction. But the
		// meta data is smaller than a disk sector, and a sector is written atomically, so a crash
		// cannot damage a meta page. A damaged page may therefore have held an acknowledged
		// transaction, and this check requires both pages to be intact.
		m := make([]byte, boltMetaSize)
		if _, err := b.file.ReadAt(m, int64(id*b.pageSize+boltHeaderSize)); err != nil {
			return fmt.Errorf("page %d: %w", id, cause(err))
		}
		sum := fnv.New64a()
		sum.Write(m[:boltMetaSize-8])
		if uint32At(m) != boltMagic || uint64At(m[56:]) != sum.Sum64() {
			return fmt.Errorf("invalid meta page %d", id)
		}
		b.pageSize = uint64(uint32At(m[8:]))
		if transaction := uint64At(m[48:]); transaction >= last {
			root, b.pages, last = uint64At(m[16:]), uint64At(m[40:]), transaction
		}
	}
	if b.pages*b.pageSize > b.size {
		return fmt.Errorf("truncated to %d of %d bytes", b.size, b.pages*b.pageSize)
	}
	return b.checkTree(root, nil, nil)
}

// checkTree checks the page with the given ID and all pages below it. Every key must be at least
// low and, unless high is nil, less than high.
func (b *boltFile) checkTree(id uint64, low, high []byte) error {
	page, err := b.read(id)
	if err == nil {
		err = b.checkItems(page, low, high)
	}
	if err != nil && !errors.As(err, new(*pageError)) {
		err = &pageError{id, err}
	}
	return err
}

// pageError identifies the damaged page.
type pageError struct {
	id  uint64
	err error
}

func (e *pageError) Error() string { return fmt.Sprintf("page %d: %v", e.id, e.err) }

func (b *boltFile) read(id uint64) ([]byte, error) {
	header := make([]byte, boltHeaderSize)
	if id < 2 || id >= b.pages {
		return nil, errors.New("referenced but not in use")
	}
	if _, err := b.file.ReadAt(header, int64(id*b.pageSize)); err != nil {
		return nil, cause(err)
	}
	count := uint64(uint32At(header[12:])) + 1
	if uint64At(header) != id || count > b.pages-id {
		return nil, errors.New("invalid page header")
	}
	for i := id; i < id+count; i++ {
		if b.seen[i] {
			return nil, errors.New("referenced twice")
		}
		b.seen[i] = true
	}
	page := make([]byte, count*b.pageSize)
	if _, err := b.file.ReadAt(page, int64(id*b.pageSize)); err != nil {
		return nil, cause(err)
	}
	return page, nil
}

// boltItem is an item of a page.
type boltItem struct {
	key, value []byte
	page       uint64 // the child page, if this is an item of a branch page
	isBucket   bool
}

// checkItems checks the items of a page and all pages below them.
func (b *boltFile) checkItems(page, low, high []byte) error {
	items, err := boltItems(page)
	if err != nil {
		return err
	}
	for i, it := range items {
		least := low
		if i > 0 {
			least = items[i-1].key
		}
		if c := bytes.Compare(it.key, least); c < 0 || c == 0 && i > 0 || high != nil && bytes.Compare(it.key, high) >= 0 {
			return fmt.Errorf("item %d is out of order", i)
		}
	}
	for i, it := range items {
		below := high
		if i+1 < len(items) {
			below = items[i+1].key
		}
		switch {
		case it.page != 0:
			err = b.checkTree(it.page, it.key, below)
		case it.isBucket:
			err = b.checkBucket(it)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (b *boltFile) checkBucket(it boltItem) error {
	b.buckets[string(it.key)] = true
	switch {
	case len(it.value) < boltHeaderSize:
		return errors.New("truncated bucket")
	case uint64At(it.value) != 0:
		return b.checkTree(uint64At(it.value), nil, nil)
	default:
		return b.checkItems(it.value[boltHeaderSize:], nil, nil)
	}
}

// boltItems decodes the items of a page, and verifies that each item lies within the page.
func boltItems(page []byte) ([]boltItem, error) {
	if len(page) < boltHeaderSize {
		return nil, errors.New("truncated page")
	}
	kind, count := binary.LittleEndian.Uint16(page[8:]), int(binary.LittleEndian.Uint16(page[10:]))
	if kind != boltBranch && kind != boltLeaf || boltHeaderSize+count*boltItemSize > len(page) {
		return nil, errors.New("invalid page header")
	}
	items := make([]boltItem, count)
	for i := range items {
		at := boltHeaderSize + i*boltItemSize
		head, it := page[at:], &items[i]
		position, keySize, valueSize := uint32At(head), uint32At(head[4:]), uint32(0)
		if kind == boltLeaf {
			it.isBucket = uint32At(head) == boltBucketItem
			position, keySize, valueSize = uint32At(head[4:]), uint32At(head[8:]), uint32At(head[12:])
		} else if it.page = uint64At(head[8:]); it.page == 0 {
			return nil, fmt.Errorf("item %d has no child page", i)
		}
		key := uint64(at) + uint64(position)
		value := key + uint64(keySize)
		end := value + uint64(valueSize)
		if end > uint64(len(page)) {
			return nil, fmt.Errorf("item %d extends beyond the end of the page", i)
		}
		it.key, it.value = page[key:value], page[value:end]
	}
	return items, nil
}

// uint32At and uint64At read the number at the start of b.
func uint32At(b []byte) uint32 { return binary.LittleEndian.Uint32(b) }
func uint64At(b []byte) uint64 { return binary.LittleEndian.Uint64(b) }
