# WordPress and MySQL, each with its own PersistentVolumeClaim. The database password is in a Secret.
# Try it on a hollow cluster (`naru up --runtime hollow`). The process runtime does not run these images.
#
#   kubectl apply -f examples/apps/blog.yaml
apiVersion: v1
kind: Secret
metadata:
  name: blog-db
type: Opaque
stringData:
  password: change-me
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: blog-files
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests:
      storage: 1Gi
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: blog-db
spec:
  accessModes:
    - ReadWriteOncePod
  resources:
    requests:
      storage: 2Gi
---
apiVersion: v1
kind: Service
metadata:
  name: blog-db
spec:
  clusterIP: None
  selector: { app: blog, tier: db }
  ports:
    - port: 3306
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: blog-db
spec:
  selector:
    matchLabels: { app: blog, tier: db }
  strategy:
    type: Recreate
  template:
    metadata:
      labels: { app: blog, tier: db }
    spec:
      containers:
        - name: mysql
          image: mysql:8.4
          env:
            - name: MYSQL_DATABASE
              value: blog
            - name: MYSQL_ROOT_PASSWORD
              valueFrom:
                secretKeyRef: { name: blog-db, key: password }
          ports:
            - containerPort: 3306
          livenessProbe:
            exec:
              command: [mysqladmin, ping, -h, localhost]
            initialDelaySeconds: 30
            timeoutSeconds: 5
          volumeMounts:
            - { name: data, mountPath: /var/lib/mysql }
      volumes:
        - name: data
          persistentVolumeClaim: { claimName: blog-db }
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: blog
spec:
  selector:
    matchLabels: { app: blog, tier: web }
  strategy:
    type: Recreate
  template:
    metadata:
      labels: { app: blog, tier: web }
    spec:
      containers:
        - name: wordpress
          image: wordpress:6-apache
          env:
            - { name: WORDPRESS_DB_HOST, value: blog-db }
            - { name: WORDPRESS_DB_NAME, value: blog }
            - { name: WORDPRESS_DB_USER, value: root }
            - name: WORDPRESS_DB_PASSWORD
              valueFrom:
                secretKeyRef: { name: blog-db, key: password }
          ports:
            - { containerPort: 80, name: web }
          startupProbe:
            httpGet: { path: /wp-login.php, port: web }
            failureThreshold: 150
            periodSeconds: 2
          volumeMounts:
            - { name: files, mountPath: /var/www/html }
      volumes:
        - name: files
          persistentVolumeClaim: { claimName: blog-files }
---
apiVersion: v1
kind: Service
metadata:
  name: blog
spec:
  type: LoadBalancer
  selector: { app: blog, tier: web }
  ports:
    - { port: 80, targetPort: web }
