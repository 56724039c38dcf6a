package port

import (
	"errors"
	"math/rand/v2"
	"net"
	"strconv"
	"sync"
)

// Spare ports are below 32768, where systems begin to choose ports for connections and for port 0.
const (
	firstSpare = 11000
	spareCount = 10000
)

// claims are UDP sockets, one for each spare port of this process, at the port's number plus
// spareCount. They keep other processes that call Spare away from the port.
var claims struct {
	sync.Mutex
	held []net.PacketConn
}

// Spare returns free loopback ports for servers that start later. Neither the system nor another call
// of Spare gives them away until this process ends, so they stay free while a server is down.
func Spare(count int) ([]int, error) {
	var ports []int
	for tried, from := 0, rand.N(spareCount); len(ports) < count; tried++ {
		if tried == spareCount {
			return nil, errors.New("no free port on 127.0.0.1")
		}
		if number := firstSpare + (from+tried)%spareCount; claim(number) {
			ports = append(ports, number)
		}
	}
	return ports, nil
}

func claim(number int) bool {
	socket, err := net.ListenPacket("udp", Loopback(number+spareCount))
	if err != nil {
		return false
	}
	if Check("", Local(number)) != nil {
		_ = socket.Close()
		return false
	}
	claims.Lock()
	defer claims.Unlock()
	claims.held = append(claims.held, socket)
	return true
}

// Loopback returns the address of a port on 127.0.0.1.
func Loopback(number int) string { return "127.0.0.1:" + strconv.Itoa(number) }
