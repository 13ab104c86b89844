# For all connectors. Each connector is a file in connect.d; /usr/share/flotilla/connect has examples.
# The service reads files as the group flotilla, and writes only below /var/lib/flotilla-connect.
cluster:
  url: mqtt://127.0.0.1:1883
  # username: connect
  # password_file: connect.password
# admin_addr: 127.0.0.1:8090
