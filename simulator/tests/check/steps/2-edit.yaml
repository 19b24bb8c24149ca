apiVersion: example.com/v1
kind: Website
metadata: {name: blog}
spec: {title: News, replicas: 1}
