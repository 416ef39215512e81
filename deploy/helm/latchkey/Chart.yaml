apiVersion: v2
name: latchkey
description: The Latchkey server, which makes unsafe HTTP requests safe to retry
type: application
version: 0.10.0
appVersion: 0.10.0
