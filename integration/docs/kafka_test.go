package docs

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

// startClickHouse stands in for the reader's server.
const startClickHouse = `cat > clickhouse.xml <<END
<yandex>
<logger><console>1</console><level>warning</level></logger>
<listen_host>127.0.0.1</listen_host><http_port>8123</http_port>
<path>$PWD/clickhouse/</path><mark_cache_size>268435456</mark_cache_size>
<profiles><default/></profiles><quotas><default/></quotas>
<users><default>
  <profile>default</profile><password/><quota>default</quota><networks><ip>127.0.0.1</ip></networks>
</default></users>
<kafka><auto_offset_reset>earliest</auto_offset_reset></kafka>
</yandex>
END
PATH=$PATH:/usr/sbin clickhouse-server --config-file=clickhouse.xml >clickhouse.log 2>&1 &
curl -sS --retry 60 --retry-delay 1 --retry-connrefused http://127.0.0.1:8123/ping`

// TestKafkaPage runs docs/kafka.md with kcat and ClickHouse.
func TestKafkaPage(t *testing.T) {
	t.Parallel()
	p := page{path: "docs/kafka.md", prelude: startClickHouse, tools: []string{"curl", "kcat", "/usr/sbin/clickhouse-server"}}
	text, err := os.ReadFile("../../" + p.path)
	if err != nil {
		t.Fatal(err)
	}
	move, first := portMover(t), tenFreePorts(t)
	more := strings.NewReplacer(" 9092", fmt.Sprint(" ", first), ":9092", fmt.Sprint(":", first),
		">8123", fmt.Sprint(">", first+9), ":8123", fmt.Sprint(":", first+9))
	out := p.runSteps(t, pageSteps(string(text)), func(s string) string { return more.Replace(move(s)) })
	for _, want := range []string{`plant/7/temperature {"sensor":7,"celsius":21.5}`, "7\t21.5\n", "clickhouse  kafka_group"} {
		if !strings.Contains(out, want) {
			t.Errorf("the page did not print %q", want)
		}
	}
}
