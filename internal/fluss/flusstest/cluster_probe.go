package flusstest

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"time"
)

// The probe encodes its metadata request by hand, because the harness must not
// depend on the client under test.

// metadataRequest is GET_METADATA (1012) version 0 with request id 1 and an empty body,
// which asks about the servers and no table.
var metadataRequest = []byte{
	0, 0, 0, 8, // length of what follows
	1012 >> 8, 1012 & 0xff, // api key
	0, 0, // api version
	0, 0, 0, 1, // request id
}

// Field numbers of MetadataResponse and of the ServerNode in it.
const (
	fieldTabletServers = 2
	fieldServerID      = 1
)

// maxProbeResponse is far above the response of any cluster started here.
const maxProbeResponse = 1 << 16

var errProbeResponse = errors.New("unreadable metadata response")

// liveTabletServers returns the IDs of the tablet servers that the server at addr
// considers alive.
func liveTabletServers(ctx context.Context, addr string) (map[int]bool, error) {
	conn, err := dialProbe(ctx, addr)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	return askTabletServers(conn)
}

// dialProbe connects to a server and sets a deadline on the connection.
func dialProbe(ctx context.Context, addr string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	var d net.Dialer
	conn, err := d.DialContext(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	deadline, _ := ctx.Deadline()
	if err := conn.SetDeadline(deadline); err != nil {
		conn.Close()
		return nil, err
	}
	return conn, nil
}

func askTabletServers(conn net.Conn) (map[int]bool, error) {
	response, err := exchange(conn, metadataRequest)
	if err != nil {
		return nil, err
	}
	ids := map[int]bool{}
	err = fields(response, func(number int, _ uint64, node []byte) error {
		if number != fieldTabletServers {
			return nil
		}
		return fields(node, func(number int, value uint64, _ []byte) error {
			if number == fieldServerID {
				ids[int(value)] = true
			}
			return nil
		})
	})
	return ids, err
}

// exchange sends a request frame and returns the body of the response.
func exchange(conn net.Conn, request []byte) ([]byte, error) {
	if _, err := conn.Write(request); err != nil {
		return nil, err
	}
	var head [4]byte
	if _, err := io.ReadFull(conn, head[:]); err != nil {
		return nil, err
	}
	size := binary.BigEndian.Uint32(head[:])
	if size < 5 || size > maxProbeResponse { // 5: a byte for the kind of response, four for the request id
		return nil, fmt.Errorf("%w: length %d", errProbeResponse, size)
	}
	response := make([]byte, size)
	if _, err := io.ReadFull(conn, response); err != nil {
		return nil, err
	}
	if response[0] != 0 {
		return nil, fmt.Errorf("the server refuses: %q", response[1:])
	}
	return response[5:], nil
}

// fields walks over a protobuf message of integers, byte strings and messages, which is
// all that the response has.
func fields(b []byte, visit func(number int, value uint64, bytes []byte) error) error {
	for len(b) > 0 {
		tag, n := binary.Uvarint(b)
		if n <= 0 {
			return errProbeResponse
		}
		b = b[n:]
		value, n := binary.Uvarint(b)
		if n <= 0 {
			return errProbeResponse
		}
		b = b[n:]
		var content []byte
		switch tag & 7 {
		case 0:
		case 2:
			if value > uint64(len(b)) {
				return errProbeResponse
			}
			content, b = b[:value], b[value:]
		default:
			return errProbeResponse
		}
		if err := visit(int(tag>>3), value, content); err != nil {
			return err
		}
	}
	return nil
}
