apiVersion: v2
name: banyan
description: A SIP trunk cluster whose calls survive their node
type: application
version: 0.7.0
appVersion: "0.7.0"
