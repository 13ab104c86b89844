package state

import (
	"fmt"
	"strings"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// maxReceiptWords bounds the receipts of a tenant in a shard. They always fit one source, and a source that needs
// more space replaces all others.
const maxReceiptWords = command.MaxImportEntries / 64

// receipts has one bit for each entry of an import that a shard has handled for a tenant.
type receipts map[receiptWord]uint64

// receiptWord names 64 consecutive entries.
type receiptWord struct{ source, index uint64 }

func receiptOf(c *command.Import) (word receiptWord, bit uint64) {
	return receiptWord{c.Source, uint64(c.Entry / 64)}, 1 << (c.Entry % 64)
}

func (w receiptWord) key(tenant string) []byte {
	return appendU64(appendU64(keyPair(make([]byte, 0, len(tenant)+18), keyReceipt, tenant, ""), w.source), w.index)
}

func (w receiptWord) hash(tenant string, bits uint64) uint64 {
	return fold(fold(fold(stringHash(keyReceipt, tenant), w.source), w.index), bits)
}

func (s *Shard) hasReceipt(c *command.Import) bool {
	word, bit := receiptOf(c)
	return s.receipts[c.Key.Tenant][word]&bit != 0
}

func (s *Shard) markImported(c *command.Import) {
	word, bit := receiptOf(c)
	s.storeReceipts(c.Key.Tenant, word, s.receipts[c.Key.Tenant][word]|bit)
}

// storeReceipts sets a word to a value other than 0.
func (s *Shard) storeReceipts(tenant string, word receiptWord, bits uint64) {
	if old := s.receipts[tenant][word]; old != 0 {
		s.sum.sub(word.hash(tenant, old))
	} else if len(s.receipts[tenant]) >= maxReceiptWords {
		s.dropReceipts(tenant, func(source uint64) bool { return source != word.source })
	}
	s.setReceipts(tenant, word, bits)
	s.ops.add(storeOp{key: word.key(tenant), value: appendU64(nil, bits)})
}

func (s *Shard) setReceipts(tenant string, word receiptWord, bits uint64) {
	if s.receipts[tenant] == nil {
		s.receipts[strings.Clone(tenant)] = receipts{}
	}
	s.receipts[tenant][word] = bits
	s.sum.add(word.hash(tenant, bits))
}

// dropReceipts forgets sources. The order of the map changes neither the digest nor the store.
func (s *Shard) dropReceipts(tenant string, drops func(source uint64) bool) {
	all := s.receipts[tenant]
	for word, bits := range all {
		if drops(word.source) {
			s.sum.sub(word.hash(tenant, bits))
			s.ops.delete(word.key(tenant))
			delete(all, word)
		}
	}
	if len(all) == 0 {
		delete(s.receipts, tenant)
	}
}

func (s *Shard) loadReceipts(k, v []byte) error {
	at := len(k) - 16
	if at < 2 || k[at-1] != 0 || len(v) != 8 {
		return fmt.Errorf("key %x: %w", k, ErrCorrupt)
	}
	s.setReceipts(string(k[1:at-1]), receiptWord{beUint64(k[at:]), beUint64(k[at+8:])}, beUint64(v))
	return nil
}
