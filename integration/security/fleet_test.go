package security

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
)

// fleet is a process of devices with durable sessions. It has the lowest priority, because real devices take
// no processor from the nodes or from other clients.
type fleet struct {
	orders  io.WriteCloser
	answers *bufio.Reader
}

// attemptsAtOnce bounds the logins under way. That keeps the accept queues of the nodes filled. Without the
// bound the devices would take a quarter of the machine in the first seconds.
const attemptsAtOnce = 512

func startFleet(t testing.TB, devices int) *fleet {
	self, err := os.Executable()
	cmd := exec.CommandContext(t.Context(), "chrt", "--idle", "0", self, strconv.Itoa(devices))
	cmd.Env, cmd.Stderr = append(os.Environ(), serviceEnv+"=fleet"), os.Stderr
	in, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	if err := errors.Join(err, inErr, outErr, cmd.Start()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() }) // the end of the context has killed it
	return &fleet{in, bufio.NewReader(out)}
}

// login returns when each device is connected to one of the nodes.
func (f *fleet) login(t testing.TB, nodes ...*harness.Node) {
	for _, n := range nodes {
		fmt.Fprint(f.orders, n.MQTTAddr(), " ")
	}
	fmt.Fprintln(f.orders)
	if _, err := f.answers.ReadString('\n'); err != nil {
		t.Fatalf("the fleet has given up: %v", err)
	}
}

// runFleet is the main function of that process. Each line of its input has the addresses for one login.
func runFleet(size string) error {
	devices, err := strconv.Atoi(size)
	for orders, again := bufio.NewScanner(os.Stdin), false; err == nil && orders.Scan(); again = true {
		addrs := strings.Fields(orders.Text())
		var wg sync.WaitGroup
		var first sync.Once
		attempts := make(chan struct{}, attemptsAtOnce)
		for i := range devices {
			wg.Go(func() {
				if failed := loginDevice(i, addrs[i%len(addrs)], again, attempts); failed != nil {
					first.Do(func() { err = fmt.Errorf("%s: %w", deviceName(i), failed) })
				}
			})
		}
		if wg.Wait(); err == nil {
			fmt.Println("connected")
		}
	}
	return err
}

func deviceName(i int) string { return fmt.Sprint("device-", i) }

// loginDevice waits for up to two seconds before each attempt, as client libraries do. The connection stays
// until its node or this process ends.
func loginDevice(i int, addr string, again bool, attempts chan struct{}) error {
	// With one address for all, the kernel searches long for each free port, and no priority interrupts that.
	name, from := deviceName(i), net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, byte(2+i%250))}}
	// The first logins of all devices cost one node their hashes: minutes on a slow processor.
	ctx, cancel := context.WithTimeout(context.Background(), 5*harness.Patience)
	defer cancel()
	for {
		harness.Pause(ctx, rand.N(2*time.Second))
		attempts <- struct{}{}
		c, err := mqttc.Dial(ctx, mqttc.Options{
			URL: addr, ClientID: name, SessionExpiry: 600, Username: name, Password: []byte(passwordOf(name)),
			Dial: func(ctx context.Context, to string) (net.Conn, error) { return from.DialContext(ctx, "tcp", to) },
		})
		<-attempts
		if err == nil && again && !c.SessionPresent() {
			return errors.New("its session is lost")
		}
		if err == nil || ctx.Err() != nil || errors.As(err, new(*mqttc.RefusedError)) {
			return err
		}
	}
}
