"""What surrounds a snippet: a client, Envoy, the server and a service. `case.py` puts them together."""
