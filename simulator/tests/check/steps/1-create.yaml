apiVersion: example.com/v1
kind: Website
metadata: {name: blog}
spec: {title: Blog, replicas: 2}
