package kafka

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
)

const clickHouseConfig = `<yandex>
<logger><console>1</console><level>warning</level></logger>
<listen_host>127.0.0.1</listen_host><http_port>%s</http_port>
<path>%s/</path><mark_cache_size>268435456</mark_cache_size>
<profiles><default><stream_flush_interval_ms>500</stream_flush_interval_ms></default></profiles>
<users><default>
  <profile>default</profile><password/><quota>default</quota><networks><ip>127.0.0.1</ip></networks>
</default></users>
<quotas><default/></quotas>
<kafka>
  <security_protocol>sasl_plaintext</security_protocol><sasl_mechanism>PLAIN</sasl_mechanism>
  <sasl_username>reader</sasl_username><sasl_password>%s</sasl_password>
  <auto_offset_reset>earliest</auto_offset_reset>
</kafka>
</yandex>`

// clickHouseReads fills a table from a stream with the Kafka engine. A second Kafka table resumes the group of the first.
func clickHouseReads(t *testing.T, s *site) {
	program, addr := needProgram(t, "clickhouse-server"), loopbackAddr(t)
	_, port, err := net.SplitHostPort(addr)
	noError(t, err)
	config := s.save(t, "clickhouse.xml", fmt.Sprintf(clickHouseConfig, port, t.TempDir(), s.password))
	startProgram(t, program, "--config-file="+config)
	waitFor := func(statement, want string) {
		t.Helper()
		harness.WaitSlowly(t, harness.Patience, statement, func(ctx context.Context) error {
			got, err := clickHouseQuery(ctx, addr, statement)
			if err == nil && got != want {
				return fmt.Errorf("got %q, want %q", got, want)
			}
			return err
		})
	}
	run := func(statement string) {
		t.Helper()
		_, err := clickHouseQuery(t.Context(), addr, statement)
		noError(t, err)
	}
	waitFor("SELECT 1", "1")
	stream := s.createStream(t, "rows")
	run("CREATE TABLE stored (n UInt32) ENGINE = MergeTree ORDER BY n")
	for round := 1; round <= 2; round++ {
		s.publishRound(t, stream)
		run(fmt.Sprintf("CREATE TABLE source (n UInt32) ENGINE = Kafka SETTINGS kafka_broker_list = '%s', "+
			"kafka_topic_list = '%s', kafka_group_name = 'clickhouse', kafka_format = 'JSONEachRow'", s.front, stream))
		run("CREATE MATERIALIZED VIEW copy TO stored AS SELECT n FROM source")
		waitFor("SELECT count(), uniqExact(n) FROM stored", fmt.Sprintf("%d\t%[1]d", round*roundSize))
		s.waitForLag(t, stream, "clickhouse", 0)
		run("DROP TABLE copy")
		run("DROP TABLE source")
	}
}

func clickHouseQuery(ctx context.Context, addr, statement string) (string, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+addr, strings.NewReader(statement))
	if err != nil {
		return "", err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", statement, body)
	}
	return strings.TrimSpace(string(body)), err
}
