/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package parquetfile

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/binary"
	"io"
	"math/bits"
	"slices"
	"unsafe"

	"github.com/andybalholm/brotli"
	"github.com/klauspost/compress/snappy"
	"github.com/klauspost/compress/zstd"
	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/encoding"
	"github.com/parquet-go/parquet-go/encoding/rle"
	"github.com/parquet-go/parquet-go/format"
	"github.com/pierrec/lz4/v4"
)

// zstdDecoder never grows its output. NewReader fails only for invalid options.
var zstdDecoder, _ = zstd.NewReader(nil, zstd.WithDecodeAllCapLimit(true), zstd.WithDecoderConcurrency(0))

// decoder decodes one page. The encodings are at https://parquet.apache.org/docs/file-format/data-pages/encodings/.
type decoder struct {
	ctx    context.Context
	column *parquet.Column
	codec  format.CompressionCodec
	memory *buffers
}

// decodePage returns a page that does not alias stored. isIndexed reports that its values are indexes.
func (d *decoder) decodePage(header *format.PageHeader, stored []byte) (page *Page, isIndexed bool, err error) {
	page = new(Page)
	size := int(header.UncompressedPageSize)
	valueEncoding := format.Plain
	var data []byte

	switch {
	case header.Type == format.DictionaryPage && header.DictionaryPageHeader.Valid:
		page.NumLevels = int(header.DictionaryPageHeader.V.NumValues)
		data, err = d.decompress(d.codec, stored, size)
	case header.Type == format.DataPage && header.DataPageHeader.Valid:
		page.NumLevels, valueEncoding = int(header.DataPageHeader.V.NumValues), header.DataPageHeader.V.Encoding
		data, err = d.decodeV1(page, &header.DataPageHeader.V, stored, size)
	case header.Type == format.DataPageV2 && header.DataPageHeaderV2.Valid:
		page.NumLevels, valueEncoding = int(header.DataPageHeaderV2.V.NumValues), header.DataPageHeaderV2.V.Encoding
		data, err = d.decodeV2(page, &header.DataPageHeaderV2.V, stored, size)
	default:
		err = errCorrupt
	}
	if err != nil {
		return nil, false, err
	}

	page.NumValues = page.NumLevels
	if page.Definitions != nil {
		page.NumValues = bytes.Count(page.Definitions, []byte{byte(d.column.MaxDefinitionLevel())})
	}
	//nolint:staticcheck // Other engines still write the deprecated encoding.
	isIndexed = valueEncoding == format.RLEDictionary || valueEncoding == format.PlainDictionary
	switch {
	case page.NumValues < 0:
		return nil, false, errCorrupt
	case page.NumValues == 0:
		return page, false, nil
	case isIndexed:
		page.Values, err = d.decodeIndexes(data, page.NumValues)
	case d.column.Type().Kind() == parquet.ByteArray:
		page.Values, err = d.decodeStrings(valueEncoding, data, page.NumValues)
	default:
		page.Values, err = d.decodeFixedSize(valueEncoding, data, page.NumValues)
	}
	return page, isIndexed, err
}

// decodeV1 sets the levels of a page, and returns its encoded values. Version 1 compresses all of them together.
func (d *decoder) decodeV1(page *Page, header *format.DataPageHeader, stored []byte, size int) ([]byte, error) {
	data, err := d.decompress(d.codec, stored, size)
	if err != nil {
		return nil, err
	}
	s := scanner{rest: data}
	takeLevels := func(maxLevel int, levelEncoding format.Encoding) []byte {
		if maxLevel == 0 {
			return nil
		}
		length := s.take(4)
		if length == nil || levelEncoding != format.RLE {
			s.fail(errCorrupt)
			return nil
		}
		return s.take(uint64(binary.LittleEndian.Uint32(length)))
	}
	repetitions := takeLevels(d.column.MaxRepetitionLevel(), header.RepetitionLevelEncoding)
	definitions := takeLevels(d.column.MaxDefinitionLevel(), header.DefinitionLevelEncoding)
	if s.err != nil {
		return nil, s.err
	}
	return s.rest, d.setLevels(page, repetitions, definitions)
}

// decodeV2 is decodeV1 for version 2, which compresses only the values.
func (d *decoder) decodeV2(page *Page, header *format.DataPageHeaderV2, stored []byte, size int) ([]byte, error) {
	s := scanner{rest: stored}
	repetitions := s.take(uint64(header.RepetitionLevelsByteLength))
	definitions := s.take(uint64(header.DefinitionLevelsByteLength))
	if s.err != nil {
		return nil, s.err
	}
	if err := d.setLevels(page, repetitions, definitions); err != nil {
		return nil, err
	}
	if startsWithinRow := len(page.Repetitions) > 0 && page.Repetitions[0] != 0; startsWithinRow {
		return nil, errCorrupt
	}
	codec := d.codec
	if header.IsCompressed.Valid && !header.IsCompressed.V {
		codec = format.Uncompressed
	}
	return d.decompress(codec, s.rest, size-len(repetitions)-len(definitions))
}

// decompress never inflates much more than size bytes, whatever the compressed data claims.
func (d *decoder) decompress(codec format.CompressionCodec, compressed []byte, size int) ([]byte, error) {
	data, err := d.memory.get(d.ctx, size)
	if err != nil || size == 0 {
		return data, err
	}
	length := 0
	switch codec {
	case format.Uncompressed:
		length = copy(data, compressed)
	case format.Zstd:
		data, err = zstdDecoder.DecodeAll(compressed, data[:0])
		length = len(data)
	case format.Snappy:
		if length, err = snappy.DecodedLen(compressed); length == size {
			_, err = snappy.Decode(data, compressed)
		}
	case format.Lz4Raw:
		length, err = lz4.UncompressBlock(compressed, data)
	case format.Brotli:
		length, err = io.ReadFull(brotli.NewReader(bytes.NewReader(compressed)), data)
	case format.Gzip:
		var reader *gzip.Reader
		if reader, err = gzip.NewReader(bytes.NewReader(compressed)); err == nil {
			length, err = io.ReadFull(reader, data)
		}
	default:
	}
	if err != nil || length != size {
		return nil, errCorrupt
	}
	return data, nil
}

func (d *decoder) setLevels(page *Page, repetitions, definitions []byte) (err error) {
	if page.Repetitions, err = d.decodeLevels(repetitions, page.NumLevels, d.column.MaxRepetitionLevel()); err != nil {
		return err
	}
	page.Definitions, err = d.decodeLevels(definitions, page.NumLevels, d.column.MaxDefinitionLevel())
	return err
}

func (d *decoder) decodeLevels(data []byte, count, maxLevel int) ([]byte, error) {
	if maxLevel == 0 {
		return nil, nil
	}
	levelEncoding := rle.Encoding{BitWidth: bits.Len(uint(maxLevel))}
	length := countRuns(data, levelEncoding.BitWidth)
	if count < 0 || length < count {
		return nil, errCorrupt
	}
	levels, err := d.memory.get(d.ctx, length)
	if err != nil {
		return nil, err
	}
	if levels, err = levelEncoding.DecodeLevels(levels, data); err != nil {
		return nil, err
	}
	return levels[:count], nil
}

func (d *decoder) decodeIndexes(data []byte, count int) (encoding.Values, error) {
	length := 0
	if len(data) > 0 {
		length = countRuns(data[1:], int(data[0]))
	}
	buffer, err := d.memory.get(d.ctx, 4*max(length, count))
	if err != nil {
		return encoding.Values{}, err
	}
	// Some writers leave out the zeros at the end.
	clear(buffer[min(4*length, len(buffer)):])
	values := encoding.Int32ValuesFromBytes(buffer)
	_, err = parquet.RLEDictionary.DecodeInt32(values.Int32(), data)
	return values, err
}

func (d *decoder) decodeFixedSize(valueEncoding format.Encoding, data []byte, count int) (encoding.Values, error) {
	valueType := d.column.Type()
	size := valueType.EstimateSize(count)
	switch valueEncoding {
	case format.Plain, format.ByteStreamSplit:
		size = max(size, len(data))
	case format.RLE: // These are booleans, after their length.
		if valueType.Kind() != parquet.Boolean || len(data) < 4 {
			return encoding.Values{}, errCorrupt
		}
		size = max(size, (countRuns(data[4:], 1)+7)/8)
	case format.DeltaBinaryPacked:
		if _, err := skipDeltas(data, count); err != nil {
			return encoding.Values{}, err
		}
	case format.DeltaByteArray:
		values, err := d.decodeStrings(valueEncoding, data, count)
		data, _ = values.Data()
		if err == nil && len(data) != size {
			err = errCorrupt
		}
		return valueType.NewValues(data, nil), err
	default:
		return encoding.Values{}, errCorrupt
	}

	buffer, err := d.memory.get(d.ctx, size)
	if err != nil {
		return encoding.Values{}, err
	}
	values, err := valueType.Decode(valueType.NewValues(buffer, nil), data, parquet.LookupEncoding(valueEncoding))
	if decoded, _ := values.Data(); err == nil && len(decoded) < valueType.EstimateSize(count) {
		err = errCorrupt
	}
	return values, err
}

// decodeStrings overwrites data.
func (d *decoder) decodeStrings(valueEncoding format.Encoding, data []byte, count int) (encoding.Values, error) {
	buffer, err := d.memory.get(d.ctx, 4*(count+1))
	if err != nil {
		return encoding.Values{}, err
	}
	offsets := castUint32(buffer)
	switch valueEncoding {
	case format.Plain:
		data, err = decodePlainStrings(data, offsets)
	case format.DeltaLengthByteArray:
		data, err = decodeDeltaLengths(data, offsets)
	case format.DeltaByteArray:
		data, err = d.decodeDeltaStrings(data, offsets)
	default:
		err = errCorrupt
	}
	return encoding.ByteArrayValues(data, offsets), err
}

// decodePlainStrings removes the lengths between the strings, and fills offsets with their bounds.
func decodePlainStrings(data []byte, offsets []uint32) ([]byte, error) {
	s := scanner{rest: data}
	joined := data[:0]
	offsets[0] = 0
	for i := range offsets[1:] {
		length := s.take(4)
		if s.err != nil {
			break
		}
		joined = append(joined, s.take(uint64(binary.LittleEndian.Uint32(length)))...)
		offsets[i+1] = uint32(len(joined))
	}
	return joined, s.err
}

// decodeDeltaLengths is decodePlainStrings for strings that follow all of their lengths.
func decodeDeltaLengths(data []byte, offsets []uint32) ([]byte, error) {
	joined, err := decodeDeltas(data, offsets[1:])
	if err != nil {
		return nil, err
	}
	offsets[0] = 0
	for i := range offsets[1:] {
		offsets[i+1] += offsets[i]
	}
	if !slices.IsSorted(offsets) || int(offsets[len(offsets)-1]) > len(joined) {
		return nil, errCorrupt
	}
	return joined, nil
}

// decodeDeltaStrings is decodePlainStrings for strings that each begin with a prefix of the one before.
func (d *decoder) decodeDeltaStrings(data []byte, offsets []uint32) ([]byte, error) {
	buffer, err := d.memory.get(d.ctx, 4*len(offsets[1:]))
	if err != nil {
		return nil, err
	}
	prefixLengths := castUint32(buffer)
	if data, err = decodeDeltas(data, prefixLengths); err != nil {
		return nil, err
	}
	suffixes, err := decodeDeltaLengths(data, offsets)
	if err != nil {
		return nil, err
	}
	size := int(offsets[len(offsets)-1])
	for _, length := range prefixLengths {
		size += int(length)
	}
	joined, err := d.memory.get(d.ctx, size)
	if err != nil {
		return nil, err
	}

	joined = joined[:0]
	var previous []byte
	var suffixStart uint32
	for i, length := range prefixLengths {
		if int(length) > len(previous) {
			return nil, errCorrupt
		}
		suffixEnd := offsets[i+1]
		joined = append(append(joined, previous[:length]...), suffixes[suffixStart:suffixEnd]...)
		previous, suffixStart = joined[offsets[i]:], suffixEnd
		offsets[i+1] = uint32(len(joined))
	}
	return joined, nil
}

// decodeDeltas fills numbers from DELTA_BINARY_PACKED data, and returns what follows it.
func decodeDeltas(data []byte, numbers []uint32) (rest []byte, err error) {
	if rest, err = skipDeltas(data, len(numbers)); err != nil {
		return nil, err
	}
	signed := unsafe.Slice((*int32)(unsafe.Pointer(unsafe.SliceData(numbers))), len(numbers))
	clear(signed)
	_, err = parquet.DeltaBinaryPacked.DecodeInt32(signed, data)
	return rest, err
}

// skipDeltas returns what follows DELTA_BINARY_PACKED data, which must have count numbers.
func skipDeltas(data []byte, count int) (rest []byte, err error) {
	const maxBlockValues = 1 << 16

	s := scanner{rest: data}
	blockValues, miniblocks, total := s.uvarint(), s.uvarint(), s.uvarint()
	s.uvarint() // The first number.
	if total != uint64(count) || miniblocks == 0 || miniblocks > blockValues || blockValues > maxBlockValues {
		return nil, errCorrupt
	}
	miniblockValues := blockValues / miniblocks
	for remaining := count - 1; remaining > 0 && s.err == nil; {
		s.uvarint() // The least delta.
		for _, bitWidth := range s.take(miniblocks) {
			if remaining > 0 {
				// Some writers do not pad the last miniblock.
				s.take(min(miniblockValues*uint64(bitWidth)/8, uint64(len(s.rest))))
				remaining -= int(miniblockValues)
			}
		}
	}
	return s.rest, s.err
}

// countRuns returns the number of values in RLE data, with its padding. It stops at more than any page can hold.
func countRuns(data []byte, bitWidth int) int {
	s := scanner{rest: data}
	count := 0
	for len(s.rest) > 0 && count <= 8*maxPageBytes {
		header := s.uvarint()
		length := int(min(header>>1, 8*maxPageBytes+1))
		if isBitPacked := header&1 == 1; isBitPacked {
			s.take(uint64(length * bitWidth))
			length *= 8
		} else if length > 0 {
			s.take(uint64(bitWidth+7) / 8)
		}
		count += length
	}
	return count
}

// castUint32 needs an aligned buffer, such as [buffers] returns.
func castUint32(buffer []byte) []uint32 {
	return unsafe.Slice((*uint32)(unsafe.Pointer(unsafe.SliceData(buffer))), len(buffer)/4)
}
