package pgstore

import (
	"encoding/binary"

	"github.com/jackc/pgx/v5/pgtype"
)

// params holds a statement's parameters in PostgreSQL's binary format. It includes
// their types, which unprepared statements need. It bypasses pgx, which encodes arrays
// slowly.
type params struct {
	buf  []byte
	ends []int // of each parameter in buf
	oids []uint32
}

func (p *params) end(oid uint32) *params {
	p.ends, p.oids = append(p.ends, len(p.buf)), append(p.oids, oid)
	return p
}

func (p *params) text(s string) *params {
	p.buf = append(p.buf, s...)
	return p.end(pgtype.TextOID)
}

func (p *params) bytes(s string) *params {
	p.buf = append(p.buf, s...)
	return p.end(pgtype.ByteaOID)
}

func (p *params) int4(v int32) *params {
	p.buf = binary.BigEndian.AppendUint32(p.buf, uint32(v))
	return p.end(pgtype.Int4OID)
}

func (p *params) int8(v int64) *params {
	p.buf = binary.BigEndian.AppendUint64(p.buf, uint64(v))
	return p.end(pgtype.Int8OID)
}

// column appends an array of a column of rows. put appends an element with its
// length.
func column[Row any](p *params, element, array uint32, rows []Row, put func(b []byte, r Row) []byte) *params {
	for _, v := range [...]uint32{1, 0, element, uint32(len(rows)), 1} { // one dimension, no nulls, from 1 on
		p.buf = binary.BigEndian.AppendUint32(p.buf, v)
	}
	for _, r := range rows {
		p.buf = put(p.buf, r)
	}
	return p.end(array)
}

func int4s[Row any](p *params, rows []Row, at func(Row) int32) {
	column(p, pgtype.Int4OID, pgtype.Int4ArrayOID, rows, func(b []byte, r Row) []byte {
		return binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(b, 4), uint32(at(r)))
	})
}

func int8s[Row any](p *params, rows []Row, at func(Row) int64) {
	column(p, pgtype.Int8OID, pgtype.Int8ArrayOID, rows, func(b []byte, r Row) []byte {
		return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint32(b, 8), uint64(at(r)))
	})
}

func texts[Row any](p *params, rows []Row, at func(Row) string) {
	column(p, pgtype.TextOID, pgtype.TextArrayOID, rows, func(b []byte, r Row) []byte { return appendText(b, at(r)) })
}

func byteas[Row any](p *params, rows []Row, at func(Row) string) {
	column(p, pgtype.ByteaOID, pgtype.ByteaArrayOID, rows, func(b []byte, r Row) []byte { return appendText(b, at(r)) })
}

func appendText(b []byte, s string) []byte {
	return append(binary.BigEndian.AppendUint32(b, uint32(len(s))), s...)
}

func (p *params) texts(all []string) *params {
	texts(p, all, func(s string) string { return s })
	return p
}

func (p *params) int4s(all []int32) *params {
	int4s(p, all, func(v int32) int32 { return v })
	return p
}

// values returns the parameters one by one.
func (p *params) values() [][]byte {
	all, start := make([][]byte, len(p.ends)), 0
	for i, end := range p.ends {
		all[i] = p.buf[start:end:end] // not nil, which would be null
		start = end
	}
	return all
}

// int4Of and int8Of decode an int and a bigint.
func int4Of(column []byte) int32 { return int32(binary.BigEndian.Uint32(column)) }
func int8Of(column []byte) int64 { return int64(binary.BigEndian.Uint64(column)) }
